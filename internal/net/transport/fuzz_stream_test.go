package transport

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// sent is a frame that a fuzzer sends.
type sent struct {
	kind    frameKind
	payload []byte
	// spoilt says that its checksum is wrong.
	spoilt bool
}

// framesOf decodes frames from data. Each has a byte for its kind and whether it is
// spoilt, the size of its payload, and the payload.
func framesOf(data []byte) (list []sent) {
	for len(data) >= 2 {
		n := min(int(data[1]), len(data)-2)
		list = append(list, sent{frameKind(data[0] & 0x0f), data[2 : 2+n], data[0] >= 0x80})
		data = data[2+n:]
	}
	return list
}

// dataOf encodes the frames of newFrame for framesOf.
func dataOf(frames ...[]byte) (data []byte) {
	for _, f := range frames {
		data = append(data, f[frameHeaderBytes-1], byte(len(f)-frameHeaderBytes))
		data = append(data, f[frameHeaderBytes:]...)
	}
	return data
}

// An opening is sent before a fuzzer's data.
const (
	openRaw      = iota // arbitrary bytes
	openFrames          // frames without a hello
	openMessages        // as a peer that sends messages
	openSnapshot        // as a peer that sends a snapshot
	openings            // the number of openings
)

// streamOf returns the bytes that a fuzzer sends as node 2 to node 1.
func streamOf(opening uint8, data []byte, dials bool) []byte {
	if opening == openRaw {
		return data
	}
	var out []byte
	if opening != openFrames {
		purpose := map[uint8]wire.Purpose{
			openMessages: wire.ForMessages, openSnapshot: wire.ForSnapshot,
		}[opening]
		node2 := &Transport{opts: options(nil, 2, nil)}
		out = node2.helloFrame(wire.Hello{To: 1, Purpose: purpose})
		if dials {
			out = append(out, newFrame(frameAgreed, "")...)
		}
	}
	for _, f := range framesOf(data) {
		frame := newFrame(f.kind, f.payload)
		if f.spoilt {
			frame[4] ^= 1
		}
		out = append(out, frame...)
	}
	return out
}

// sendAndListen sends data on a connection, reads for a while and closes it.
func sendAndListen(nc net.Conn, data []byte) {
	go func() { _, _ = nc.Write(data) }()
	go func() { _, _ = io.Copy(io.Discard, nc) }()
	<-time.After(time.Second) // virtual time
	_ = nc.Close()
}

// seedStreams adds valid and invalid streams to the corpus.
func seedStreams(f *testing.F) {
	batch, _ := (&batch{limits: Options{}.withDefaults().Limits}).fill(requests(1, 2))
	head := snapshotHeader()
	header := newFrame(frameSnapshotHeader, wire.AppendSnapshotHeader(nil, &head))
	pair := Pair{Key: []byte("k"), Value: []byte("value")}
	chunk := newFrame(frameSnapshotChunk, appendPair(appendPair(nil, pair), Pair{}))
	whole := tally{pairs: 2, bytes: 6}
	two := &Transport{opts: options(nil, 2, nil)}
	hello := two.helloFrame(wire.Hello{To: 1, Purpose: wire.ForMessages})
	f.Add(uint8(openRaw), hello)
	f.Add(uint8(openRaw), []byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add(uint8(openFrames), dataOf(hello, newFrame(frameAgreed, ""), bytes.Clone(batch)))
	f.Add(uint8(openFrames), dataOf(newFrame(frameRefusal, "no")))
	f.Add(uint8(openMessages), dataOf(bytes.Clone(batch), newFrame(frameIdle, ""), batch))
	f.Add(uint8(openMessages), append([]byte{0x85, 0}, dataOf(batch)...))
	f.Add(uint8(openSnapshot), dataOf(header, chunk, whole.frame()))
	f.Add(uint8(openSnapshot), dataOf(header, chunk, chunk, whole.frame()))
	f.Add(uint8(openSnapshot), dataOf(header, newFrame(frameSnapshotAbort, "why")))
	f.Add(uint8(openSnapshot), dataOf(newFrame(frameSnapshotResult, "")))
	f.Add(uint8(openSnapshot), dataOf(newFrame(frameSnapshotResult, "full")))
}

// FuzzInbound dials a node and sends arbitrary bytes. The node receives only the
// messages of complete batches before the first mistake, and a snapshot only if its end
// matches. It keeps nothing after the connection has ended.
func FuzzInbound(f *testing.F) {
	seedStreams(f)
	f.Fuzz(func(t *testing.T, opening uint8, data []byte) {
		opening %= openings
		synctest.Test(t, func(t *testing.T) {
			network, here := newPipes(), &recorder{}
			var taken *tally
			here.snapshot = func(_ kv.NodeID, _ wire.SnapshotHeader, pairs stream) error {
				var count tally
				for pair, err := range pairs {
					if err != nil {
						return err
					}
					count.add(pair)
				}
				taken = &count
				return nil
			}
			o := options(network, 1, here)
			o.Peers, o.network = []wire.Node{{ID: 2}}, inboundOnly{network}
			tr := start(t, o)
			nc, err := network.dial(t.Context(), "host1")
			if err != nil {
				t.Fatal(err)
			}
			sendAndListen(nc, streamOf(opening, data, true))
			time.Sleep(time.Minute)
			if err := tr.Close(); err != nil { // it waits for all goroutines
				t.Error(err)
			}
			checkInbound(t, opening, framesOf(data), here.got, taken)
		})
	})
}

// checkInbound compares what the node received with the frames.
func checkInbound(t *testing.T, opening uint8, frames []sent, got []wire.Message, taken *tally) {
	if opening == openMessages {
		want := 0
		for _, f := range frames {
			if f.spoilt || f.kind != frameMessages && f.kind != frameIdle {
				break
			}
			if f.kind == frameMessages {
				msgs, _, err := readBatch(f.payload)
				if err != nil {
					break
				}
				want += len(msgs)
			}
		}
		if len(got) != want {
			t.Fatalf("%d messages came, want %d", len(got), want)
		}
	}
	if opening == openSnapshot && (len(got) > 0 || taken != nil && !hasEnd(frames, taken)) {
		t.Fatalf("%d messages, a snapshot of %+v taken for whole", len(got), taken)
	}
}

func hasEnd(frames []sent, whole *tally) bool {
	return slices.ContainsFunc(frames, func(f sent) bool {
		return f.kind == frameSnapshotEnd && !f.spoilt && whole.matches(f.payload)
	})
}

// FuzzOutbound answers at a peer's address with arbitrary bytes. The node accepts only
// a correct hello, reports a snapshot as sent only if it was confirmed, and can always
// be closed.
func FuzzOutbound(f *testing.F) {
	seedStreams(f)
	f.Fuzz(func(t *testing.T, opening uint8, data []byte) {
		opening %= openings
		synctest.Test(t, func(t *testing.T) {
			network := newPipes()
			l, err := network.listen("host2")
			if err != nil {
				t.Fatal(err)
			}
			o := options(network, 1, &recorder{})
			o.Peers = []wire.Node{node(2)}
			a := start(t, o)
			answered := make(chan struct{})
			go func() {
				defer close(answered)
				for {
					nc, err := l.Accept()
					if err != nil {
						return
					}
					sendAndListen(nc, streamOf(opening, data, false))
				}
			}()
			_ = a.Send(2, requests(1, 3)...)
			err = sendPairs(t, a, numberedPairs(3))
			if said := confirms(opening, framesOf(data)); err == nil && !said {
				t.Error("a snapshot that nobody took is taken for sent")
			}
			if err := a.Close(); err != nil {
				t.Error(err)
			}
			_ = l.Close()
			<-answered
		})
	})
}

// confirms reports whether a snapshot may count as received. It does not parse raw
// bytes.
func confirms(opening uint8, frames []sent) bool {
	return opening == openRaw || slices.ContainsFunc(frames, func(f sent) bool {
		return f.kind == frameSnapshotResult && len(f.payload) == 0 && !f.spoilt
	})
}
