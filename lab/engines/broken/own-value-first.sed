# P6: the proposer keeps the client's value, whatever the promises report.
s/if (promise.accepted.count > 0 && /if (n->own == NULL \&\& promise.accepted.count > 0 \&\& /
