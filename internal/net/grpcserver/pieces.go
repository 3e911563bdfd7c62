package grpcserver

// Insert is a part of an encoding that is held by reference. It belongs at offset At.
type Insert struct {
	At    int
	Bytes []byte
}

// pieces reads an encoding sequentially, splicing in inserts sorted by offset.
type pieces struct {
	bytes   []byte
	inserts []Insert
	// at is the read offset in bytes. left counts unread bytes, including inserts.
	at, left int
}

func newPieces(bytes []byte, inserts []Insert) pieces {
	p := pieces{bytes: bytes, inserts: inserts, left: len(bytes)}
	for _, in := range inserts {
		p.left += len(in.Bytes)
	}
	return p
}

// appendTo appends the next n bytes to b. That many must be left.
func (p *pieces) appendTo(b []byte, n int) []byte {
	p.left -= n
	for n > 0 {
		end := len(p.bytes)
		if len(p.inserts) > 0 {
			end = p.inserts[0].At
		}
		if p.at < end {
			own := min(n, end-p.at)
			b = append(b, p.bytes[p.at:p.at+own]...)
			p.at, n = p.at+own, n-own
			continue
		}
		in := &p.inserts[0]
		taken := min(n, len(in.Bytes))
		b = append(b, in.Bytes[:taken]...)
		if in.Bytes, n = in.Bytes[taken:], n-taken; len(in.Bytes) == 0 {
			p.inserts = p.inserts[1:]
		}
	}
	return b
}
