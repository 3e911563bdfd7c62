package transport

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// TestClientsAreToldThePort: HTTP and gRPC clients at the peer port get an error that
// names the client port, also with a name whose length takes two bytes.
func TestClientsAreToldThePort(t *testing.T) {
	for _, client := range []string{
		"127.0.0.1:2379", strings.Repeat("long.", 40) + "example.com:2379",
	} {
		self := node(1)
		self.Client = client
		tr, err := Listen(Options{
			Cluster: 7, Self: self, Listen: "127.0.0.1:0", Handler: &recorder{},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer tr.Close()
		address := tr.Addr().String()

		resp, err := http.Post("http://"+address+"/v3/kv/put", "", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); err != nil || resp.StatusCode != http.StatusMisdirectedRequest ||
			!strings.Contains(string(text), client) {
			t.Errorf("HTTP: %d %q, %v", resp.StatusCode, text, err)
		}

		conn, err := grpc.NewClient(address,
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		err = conn.Invoke(t.Context(), "/etcdserverpb.KV/Range", &emptypb.Empty{}, &emptypb.Empty{})
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), client) {
			t.Errorf("gRPC: %v", err)
		}
	}
}

// TestPortForClientsToJoin: a node that tries to join at a client port gets such an
// error, too, and gives up.
func TestPortForClientsToJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		listener, err := network.listen("host2")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			go func() { _, _ = io.Copy(io.Discard, c) }()
			_, _ = c.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
		}()
		_, err = AskToJoin(t.Context(), options(network, 1, &recorder{}), "host2", false)
		if !errors.Is(err, ErrJoinRefused) || !strings.Contains(err.Error(), "a client port") {
			t.Errorf("joining says %v", err)
		}
	})
}

// TestPortForClientsAsPeer: the error says that a peer address is a client port.
func TestPortForClientsAsPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		listener, err := network.listen("host2")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		o := options(network, 1, &recorder{})
		o.Peers = []wire.Node{node(2)}
		a := start(t, o)
		c, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() { _, _ = io.Copy(io.Discard, c) }()
		if _, err := c.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if p := problem(a, 2); !strings.Contains(p, "a client port answers") {
			t.Errorf("problem is %q", p)
		}
	})
}
