# P6: the proposer keeps the client's value, whatever the promises report.
s/if (m->entries_count > 0 && /if (n->own == NULL \&\& m->entries_count > 0 \&\& /
