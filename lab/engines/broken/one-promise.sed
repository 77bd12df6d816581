# P6: the proposer goes ahead when one node has promised.
/^static void on_promise/,/^}/s/if (count(n, &n->yes, from))/if (from != 0)/
