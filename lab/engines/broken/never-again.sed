# R11: a request that was lost is not repeated.
s/n->due_us = n->e.now_us + n->e.options.resend_us;/n->due_us = UINT64_MAX - 1;/
