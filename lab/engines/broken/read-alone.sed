# R9: a read believes the first answer, which is the node's own.
s/if (!count(n, &n->answered, from))/if (from == 0)/
