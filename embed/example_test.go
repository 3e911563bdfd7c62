package embed_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/embed"
)

func Example() {
	ctx := context.Background()
	server, err := embed.Start(ctx, embed.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	if err := server.Ready(ctx); err != nil {
		log.Fatal(err)
	}

	client, err := clientv3.New(clientv3.Config{Endpoints: server.Endpoints()})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Put(ctx, "hello", "world"); err != nil {
		log.Fatal(err)
	}
	resp, err := client.Get(ctx, "hello")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(resp.Kvs[0].Value))
	// Output: world
}

// Each of three machines runs this with its own name and address.
func Example_cluster() {
	server, err := embed.Start(context.Background(), embed.Config{
		Name:       "n1",
		Dir:        "/var/lib/app/miruvor",
		ClientAddr: "10.0.0.1:2379",
		InitialCluster: map[string]string{
			"n1": "10.0.0.1:2380", "n2": "10.0.0.2:2380", "n3": "10.0.0.3:2380",
		},
		Retention: time.Hour,
		Logger:    slog.Default(),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	if err := <-server.Err(); err != nil {
		log.Print(err)
	}
}
