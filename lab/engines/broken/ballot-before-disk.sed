# P7: a ballot leaves before the disk has it.
s/n->ballot <= n->durable ? engine_send_now : engine_send_after_write/engine_send_now/
