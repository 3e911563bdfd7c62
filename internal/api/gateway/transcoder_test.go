package gateway

import (
	"bytes"
	"encoding/json"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Each of etcd's responses is written as protojson does, in whatever parts its encoding comes.
func TestTranscoderAgreesWithProtojson(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, method := range etcdMethods() {
		kind, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
		if err != nil {
			t.Fatal(err)
		}
		for _, partBytes := range []int{1, 2, 7, 100, 1000, 1 << 20} {
			message := fill(random, kind.New(), 5).Interface()
			encoded, _ := proto.Marshal(message)
			spaced, _ := newJSON(0).Marshal(message)
			var got, want bytes.Buffer
			if err := json.Compact(&want, spaced); err != nil {
				t.Fatal(err)
			}
			next, stop := iter.Pull(slices.Chunk(encoded, partBytes))
			err := writeJSON(&got, "", method.Output(), len(encoded), next, "")
			if stop(); err != nil || got.String() != want.String() {
				t.Fatalf("%s: %v\n got %s\nwant %s", method.Name(), err, &got, &want)
			}
		}
	}
}

// fill sets most fields of a message, down to a depth.
func fill(random *rand.Rand, m protoreflect.Message, depth int) protoreflect.Message {
	for i := 0; i < m.Descriptor().Fields().Len() && depth > 0; i++ {
		switch field := m.Descriptor().Fields().Get(i); {
		case random.IntN(4) == 0:
		case field.IsList():
			for list := m.Mutable(field).List(); list.Len() < 3 && random.IntN(4) > 0; {
				list.Append(randomLike(random, list.NewElement(), depth))
			}
		default:
			m.Set(field, randomLike(random, m.NewField(field), depth))
		}
	}
	return m
}

func randomLike(random *rand.Rand, zero protoreflect.Value, depth int) protoreflect.Value {
	n := random.Uint64() >> (random.IntN(4) * 21)
	switch v := zero.Interface().(type) {
	case protoreflect.Message:
		return protoreflect.ValueOf(fill(random, v, depth-1))
	case []byte:
		v = make([]byte, n%1500)
		_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(v)
		return protoreflect.ValueOf(v)
	case string:
		return protoreflect.ValueOf(strings.Repeat("a\"\\\n\x01<é\u2028", int(n%3)))
	case protoreflect.EnumNumber:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n%5) - 1)
	case bool:
		return protoreflect.ValueOf(true)
	case uint32:
		return protoreflect.ValueOf(uint32(n))
	case int64:
		return protoreflect.ValueOf(int64(n))
	}
	return protoreflect.ValueOf(n)
}
