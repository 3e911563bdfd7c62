package conformance

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/testing/etcdtest"
	"github.com/miruvor/miruvor/internal/testing/etcdtest/cluster"
)

// TestJWT: with the same key, etcd and Miruvor take each other's tokens.
func TestJWT(t *testing.T) {
	for _, algorithm := range auth.JWTAlgorithms {
		t.Run(algorithm, func(t *testing.T) {
			key := privateKey(t, algorithm)
			tokens, err := auth.NewJWT(algorithm, key, nil)
			if err != nil {
				t.Fatal(err)
			}
			c, err := cluster.Start(t.Context(), 1, nil, auth.Policy{JWT: tokens})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			signing := etcdtest.Signing{Algorithm: algorithm, Private: key}
			err = WithEtcd(t.Context(), signing, func(etcd *etcdtest.Runner) error {
				ofMiruvor, ofEtcd := signIn(t, c.Conn), signIn(t, etcd.Conn)
				useToken(t, "Miruvor takes etcd's token", c.Conn, ofEtcd)
				useToken(t, "etcd takes Miruvor's token", etcd.Conn, ofMiruvor)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

// privateKey returns a new key as a PEM file, or a secret.
func privateKey(t *testing.T, algorithm string) []byte {
	var key any
	var err error
	switch algorithm {
	case "ES256":
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case "ES384":
		key, err = ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	case "ES512":
		key, err = ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	case "EdDSA":
		_, key, err = ed25519.GenerateKey(rand.Reader)
	default:
		if strings.HasPrefix(algorithm, "HS") {
			return []byte("a secret")
		}
		key, err = rsa.GenerateKey(rand.Reader, 2048)
	}
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// signIn enables authentication and returns a token of root.
func signIn(t *testing.T, conn grpc.ClientConnInterface) string {
	ctx, users := t.Context(), pb.NewAuthClient(conn)
	_, err := users.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "r"})
	if err == nil {
		_, err = users.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	}
	if err == nil {
		_, err = users.AuthEnable(ctx, &pb.AuthEnableRequest{})
	}
	if err != nil {
		t.Fatal(err)
	}
	signedIn, err := users.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "r"})
	if err != nil {
		t.Fatal(err)
	}
	return signedIn.Token
}

func useToken(t *testing.T, what string, conn grpc.ClientConnInterface, token string) {
	ctx := metadata.AppendToOutgoingContext(t.Context(), "token", token)
	if _, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("a")}); err != nil {
		t.Errorf("%s: %v", what, err)
	}
}
