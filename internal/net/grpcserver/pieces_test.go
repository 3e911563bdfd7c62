package grpcserver

import "testing"

func TestPiecesAreReadInOrder(t *testing.T) {
	const want = "ABcdEFGHijK"
	for step := 1; step <= len(want); step++ {
		p := newPieces([]byte("cdij"), []Insert{
			{0, []byte("AB")}, {2, []byte("EFG")}, {2, nil}, {2, []byte("H")}, {4, []byte("K")},
		})
		var got []byte
		for p.left > 0 {
			got = p.appendTo(got, min(step, p.left))
		}
		if string(got) != want {
			t.Errorf("in steps of %d: %s", step, got)
		}
	}
}
