package wire

import (
	"encoding/binary"
	"errors"
)

// ErrMalformed is the decoders' error for bytes that no encoder of this protocol
// version wrote.
var ErrMalformed = errors.New("malformed message")

// A struct is a sequence of fields, closed by an end mark. A field is a tag of one byte
// (number<<2 | kind), then its value. The kind tells a decoder how to skip an unknown
// field, so fields can be added.
//
//	uint    varint; signed integers are cast, booleans are 1
//	bytes   varint length, the bytes
//	struct  fields, end mark
//	list    varint count, then as many structs
//
// A list of numbers is a bytes field with the numbers as varints. A field is left out
// when its value is zero, nil or an empty list. An empty byte slice that is not nil is
// written: nil and empty mean different things (a range's end, say).
// testdata/fields.txt lists all numbers; a number is never reused.
const (
	kindUint   = 0
	kindBytes  = 1
	kindStruct = 2
	kindList   = 3

	kindMask = 3
	tagEnd   = 0
)

func appendEnd(buf []byte) []byte { return append(buf, tagEnd) }

func appendUint(buf []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return buf
	}
	return binary.AppendUvarint(append(buf, tag), v)
}

func appendBool(buf []byte, tag byte, v bool) []byte {
	if !v {
		return buf
	}
	return append(buf, tag, 1)
}

func appendBytes(buf []byte, tag byte, v []byte) []byte {
	if v == nil {
		return buf
	}
	buf = binary.AppendUvarint(append(buf, tag), uint64(len(v)))
	return append(buf, v...)
}

func appendString(buf []byte, tag byte, v string) []byte {
	if v == "" {
		return buf
	}
	buf = binary.AppendUvarint(append(buf, tag), uint64(len(v)))
	return append(buf, v...)
}

// appendCount begins a list of n > 0 structs.
func appendCount(buf []byte, tag byte, n int) []byte {
	return binary.AppendUvarint(append(buf, tag), uint64(n))
}

// appendElements appends a list of structs, using element to encode each.
func appendElements[T any](
	buf []byte, tag byte, list []T, element func([]byte, *T) []byte,
) []byte {
	if len(list) == 0 {
		return buf
	}
	buf = appendCount(buf, tag, len(list))
	for i := range list {
		buf = element(buf, &list[i])
	}
	return buf
}

// elements reads a list of structs. An element of less than sizeMin bytes is malformed,
// so a short input can't cause large allocations.
func elements[T any](r *reader, sizeMin int, element func(*reader, *T)) []T {
	out := make([]T, r.count(sizeMin))
	for i := range out {
		before := len(r.buf)
		element(r, &out[i])
		r.require(before-len(r.buf) >= sizeMin)
	}
	return out
}

// number is the element type of a list of numbers.
type number interface{ ~uint32 | ~int64 | ~uint64 }

// appendNumbers appends a bytes field with the numbers as varints.
func appendNumbers[T number](buf []byte, tag byte, list []T) []byte {
	if len(list) == 0 {
		return buf
	}
	size := 0
	var scratch [binary.MaxVarintLen64]byte
	for _, v := range list {
		size += binary.PutUvarint(scratch[:], uint64(v))
	}
	buf = binary.AppendUvarint(append(buf, tag), uint64(size))
	for _, v := range list {
		buf = binary.AppendUvarint(buf, uint64(v))
	}
	return buf
}

// numbers reads a bytes field of varints, each at most limit.
func numbers[T number](r *reader, limit uint64) []T {
	in := reader{buf: r.bytes()}
	n := 0
	for _, b := range in.buf {
		if b < 0x80 {
			n++ // the last byte of a varint
		}
	}
	r.require(n > 0)
	out := make([]T, n)
	for i := range out {
		out[i] = T(in.uintMax(limit))
	}
	r.require(!in.bad && len(in.buf) == 0)
	return out
}
