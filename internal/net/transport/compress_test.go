package transport

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestCompressesBetweenZones(t *testing.T) {
	const count, valueBytes, pairs = 50, 20 << 10, 4000
	for name, c := range map[string]struct {
		here, there string
		want        bool
	}{
		"two zones": {"a", "b", true}, "one zone": {"a", "a", false}, "no label": {"a", "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			taken := 0
			network, far := newPipes(), &recorder{snapshot: taker(t, &taken)}
			one, two := options(network, 1, &recorder{}), options(network, 2, far)
			one.Zone, two.Zone = c.here, c.there
			sender := start(t, one)
			start(t, two)
			time.Sleep(second)
			sent := func() uint64 { return sender.peer(2).counters.bytesSent.Load() }
			for id := range uint64(count) {
				sender.Send(2, request(id+1, valueBytes))
			}
			synctest.Wait()
			messages := sent()
			if got := far.gotIDs(); !slices.Equal(got, numbers(1, count)) ||
				(messages < count*valueBytes/10) != c.want {
				t.Errorf("%s: %v arrived in %d bytes", name, got, messages)
			}
			err := sender.SendSnapshot(t.Context(), 2, snapshotHeader(), numberedPairs(pairs))
			size := sent() - messages
			if err != nil || taken != pairs || (size < 100*pairs) != c.want {
				t.Errorf("%s: %d pairs arrived in %d bytes: %v", name, taken, size, err)
			}
		})
	}
}

func TestCompressesWhileTheLinkIsSaturated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := new(compressor)
		for _, step := range []struct {
			after        time.Duration
			queued, want bool
		}{
			{time.Second, false, false},
			{time.Second, true, true},
			{queueMemory / 2, false, true},
			{queueMemory / 2, false, false},
		} {
			time.Sleep(step.after)
			z.isQueued = func() bool { return step.queued }
			if _, ok := z.shrink(make([]byte, 8<<10), 0); ok != step.want {
				t.Errorf("%+v: compressed is %v", step, ok)
			}
		}
	})
}

func TestCompressedBatchHasTheSameMessages(t *testing.T) {
	noise := request(2, 8<<10)
	rand.Read(noise.Request.Txn.Success[0].Put.Value)
	msgs := []wire.Message{request(1, 8), noise}
	for id := range uint64(6) { // each is as long as may be compressed, or longer
		msgs = append(msgs, request(3+id, compressedMax-64+int(id)*16))
	}
	out := batch{limits: Options{}.withDefaults().Limits, compressor: &compressor{always: true}}
	for len(msgs) > 0 {
		frame, taken := out.fill(msgs)
		got, malformed, err := readBatch(frame[frameHeaderBytes:])
		if err != nil || malformed > 0 || len(got) != taken {
			t.Fatalf("%d of %d messages, %d malformed: %v", len(got), taken, malformed, err)
		}
		for i := range got {
			if !bytes.Equal(wire.AppendMessage(nil, &got[i]), wire.AppendMessage(nil, &msgs[i])) {
				t.Errorf("message %d has changed", msgs[i].Request.ID)
			}
		}
		msgs = msgs[taken:]
	}
}

func TestShortBatchDoesNotExpandWithoutBound(t *testing.T) {
	const count = 100
	packed := s2.Encode(nil, wire.AppendMessage(nil, new(request(1, 1<<20))))
	payload := binary.LittleEndian.AppendUint32(nil, count)
	for range count {
		payload = binary.LittleEndian.AppendUint32(payload, uint32(len(packed))|isCompressed)
		payload = append(payload, packed...)
	}
	if _, _, err := readBatch(payload); err == nil {
		t.Errorf("%d bytes were expanded to %d MiB", len(payload), count)
	}
}
