"""A Multi-Paxos leader's read index covers the slots that are chosen beyond a gap in its log (R9)."""

from synod_sim import GREEN, expect, sim, write

# Node 1 leads without slot 1, and tells node 2 of slot 2. Node 2 applies both, and then reads.
SCRIPT = """\
engine multipaxos
set pre_vote off
set check_quorum off
set quorum_connected off
put 1 x 1
timeout 2
run until quiet
isolate 1
put 2 y 2
run until quiet
heal
isolate 2
timeout 1
run until quiet
heal
put 2 z 3
get 2 u
run until answered
"""


def test_a_read_covers_what_a_peer_has_applied_before_the_leader():
    told = expect(sim("frames", write("gap.play", SCRIPT), "--text"), GREEN, 'answers "get u"').stdout
    assert "BROKEN" not in told
