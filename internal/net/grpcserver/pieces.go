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
	for end := p.left - n; p.left > end; {
		b = append(b, p.next(p.left-end)...)
	}
	return b
}

// next returns up to n bytes without a copy, and at least one. n is at most the number left.
func (p *pieces) next(n int) (part []byte) {
	for n > 0 && len(part) == 0 {
		end := len(p.bytes)
		if len(p.inserts) > 0 {
			end = p.inserts[0].At
		}
		if p.at < end {
			part = p.bytes[p.at:min(p.at+n, end)]
			p.at += len(part)
			break
		}
		in := &p.inserts[0]
		part = in.Bytes[:min(n, len(in.Bytes))]
		if in.Bytes = in.Bytes[len(part):]; len(in.Bytes) == 0 {
			p.inserts = p.inserts[1:]
		}
	}
	p.left -= len(part)
	return part
}
