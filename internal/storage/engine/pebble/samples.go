package pebble

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

const (
	// samplesProperty names the property of a table that has its samples: a byte of Pebble's,
	// then each key after its length as a uvarint.
	samplesProperty = "miruvor.samples"
	// A table keeps from half of samplesMax to all of it, unless it has fewer versions.
	samplesMax = 32
	// sampleBytesMax is where a long key is cut off.
	sampleBytesMax = 512
)

// sample stands for a part of the versions in a table, which begins at key.
type sample struct {
	key []byte
	// valueBytes estimates the uncompressed size of their values: see ownValueBytes.
	valueBytes uint64
}

// sampler keeps every so many of the version keys that are written to a table.
type sampler struct {
	keys [][]byte
	// seen counts the versions. One in stride is kept.
	seen, stride int
}

func newSampler() pebble.BlockPropertyCollector { return &sampler{stride: 1} }

// AddPointKey implements pebble.BlockPropertyCollector.
func (s *sampler) AddPointKey(key pebble.InternalKey, _ []byte) error {
	kind := key.Kind()
	hasValue := kind == pebble.InternalKeyKindSet || kind == pebble.InternalKeyKindSetWithDelete
	if !hasValue || !inVersionSpace(key.UserKey) {
		return nil
	}
	if s.seen%s.stride == 0 {
		if len(s.keys) == samplesMax {
			s.thin()
		}
		s.keys = append(s.keys, bytes.Clone(key.UserKey[:min(len(key.UserKey), sampleBytesMax)]))
	}
	s.seen++
	return nil
}

// thin drops every second key.
func (s *sampler) thin() {
	for i := range samplesMax / 2 {
		s.keys[i] = s.keys[2*i]
	}
	s.keys, s.stride = s.keys[:samplesMax/2], 2*s.stride
}

// FinishTable implements pebble.BlockPropertyCollector.
func (s *sampler) FinishTable(buf []byte) ([]byte, error) {
	for _, key := range s.keys {
		buf = append(binary.AppendUvarint(buf, uint64(len(key))), key...)
	}
	return buf, nil
}

// Name implements pebble.BlockPropertyCollector.
func (*sampler) Name() string { return samplesProperty }

// The rest of pebble.BlockPropertyCollector is for properties of single blocks, and for features
// that this engine does not use.

func (*sampler) FinishDataBlock(buf []byte) ([]byte, error)  { return buf, nil }
func (*sampler) FinishIndexBlock(buf []byte) ([]byte, error) { return buf, nil }
func (*sampler) AddPrevDataBlockToIndexBlock()               {}
func (*sampler) AddRangeKeys(sstable.Span) error             { return nil }
func (*sampler) SupportsSuffixReplacement() bool             { return false }
func (*sampler) AddCollectedWithSuffixReplacement(_, _, _ []byte) error {
	return errors.ErrUnsupported
}

// decodeSamples returns the well formed keys of a samplesProperty, up to the first malformed one.
func decodeSamples(property []byte) (keys [][]byte) {
	for rest := property[min(1, len(property)):]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			break
		}
		keys, rest = append(keys, align(rest[n:][:size])), rest[n:][size:]
	}
	return keys
}

// readSamples returns the samples of a table. For one that an earlier version has written, that is
// its first key.
func (e *Engine) readSamples(table pebble.TableInfo) ([]sample, error) {
	r, err := e.openTable(e.path(uint64(table.FileNum), tableSuffix))
	if err != nil {
		return nil, err
	}
	props, err := r.ReadPropertiesBlock(context.Background(), nil)
	if err = errors.Join(err, r.Close()); err != nil {
		return nil, err
	}
	keys := [][]byte{table.Smallest.UserKey}
	if property, ok := props.UserProperties[samplesProperty]; ok {
		keys = decodeSamples([]byte(property))
	}
	samples := make([]sample, len(keys))
	for i, key := range keys {
		samples[i] = sample{key, ownValueBytes(&props) / uint64(len(keys))}
	}
	return samples, nil
}

// ownValueBytes estimates the uncompressed size of the values that a table has itself. Pebble
// counts those in blob files too, so all are taken to be equally long. That is too much for short
// ones, but a snapshot leaves long values in its tables.
func ownValueBytes(p *sstable.Properties) uint64 {
	values := max(p.NumEntries-p.NumDeletions, 1)
	return p.RawValueSize - p.RawValueSize/values*p.NumValuesInBlobFiles
}
