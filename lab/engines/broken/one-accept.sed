# P3: a value counts as chosen when one node has accepted it.
/^static void on_accepted/,/^}/s/if (count(n, &n->yes, from))/if (from != 0)/
