# P3: a value counts as chosen when one node has accepted it.
s/answers(n, m, ACCEPTING) && count(n, &n->yes, m)/answers(n, m, ACCEPTING)/
