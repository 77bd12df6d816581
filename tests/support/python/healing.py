"""Damages a node, and waits until it has healed under a new id."""

FAST = {"timing": {"election_ms": 200, "gossip_ms": 50, "reconnect_max_ms": 100}}


def damage(node):
    node.kill()
    with open(node.files("log/SEGMENTS")[0], "w", encoding="utf-8") as f:
        f.write("evidence")


def back(c, node, new_id):
    """It votes under the new id, and has the data."""
    c[1].says(f"node {new_id} ({node.name}) is promoted")
    c.wait_ready(node.id)
    assert c.status()[node.id]["header"]["member_id"] == new_id
    assert c.get("old", node=node.id) == "kept"
    c.wait_equal()
