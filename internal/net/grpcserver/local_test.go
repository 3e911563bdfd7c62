package grpcserver_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// localClient is the grpcserver.Client of a unary call.
type localClient struct {
	request, response []byte
	beforeSend        func()
}

func (c *localClient) Receive() ([]byte, error) { return c.request, nil }

func (c *localClient) Flush() error { return nil }

func (c *localClient) Send(_ int, nextPart func() ([]byte, bool)) error {
	c.beforeSend()
	for part, ok := nextPart(); ok; part, ok = nextPart() {
		c.response = append(c.response, part...)
	}
	return nil
}

// A Call has the server's limits, and holds no Slot while its client reads.
func TestCall(t *testing.T) {
	for _, c := range []struct {
		room, bytes int
		want        string
		ended       map[codes.Code]int
	}{
		{100, 10, "", map[codes.Code]int{codes.OK: 1}},
		{0, 10, "full", nil},
		{5, 10, "full", map[codes.Code]int{codes.ResourceExhausted: 1}},
		{
			100, 60, "grpc: received message larger than max (62 vs. 50)",
			map[codes.Code]int{codes.ResourceExhausted: 1},
		},
	} {
		limit := &fakeLimit{most: c.room, ended: map[codes.Code]int{}}
		s := grpcserver.New(grpcserver.Options{Admitter: limit, MessageBytesMax: 50})
		s.RegisterService(&echoDesc, &echo{})
		client := &localClient{beforeSend: func() { limit.check(t, 0, c.ended) }}
		client.request, _ = proto.Marshal(wrapperspb.Bytes([]byte(strings.Repeat("a", c.bytes))))
		err := s.Call(t.Context(), "/test.Echo/Echo", client)
		if status.Convert(err).Message() != c.want ||
			err == nil && string(client.response) != string(client.request) {
			t.Errorf("%+v: %q, %v", c, client.response, err)
		}
		limit.check(t, 0, c.ended)
	}
}
