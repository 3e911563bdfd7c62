package certs

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"
)

func TestDamageAfterTheFirstBlock(t *testing.T) {
	p := newPKI(t)
	files := p.make("a", time.Hour, "n.test")
	cert, err := os.ReadFile(files.Cert)
	p.check(err)
	t.Run("certificates", func(t *testing.T) { checkDamage(t, cert, Parse) })
	t.Run("lists in DER", func(t *testing.T) { checkDamage(t, p.revoke(files), parseLists) })
	t.Run("lists in PEM", func(t *testing.T) {
		checkDamage(t, pemOf("X509 CRL", p.revoke(files)), parseLists)
	})
	annotated := slices.Concat([]byte("Our CA\n------\n"), cert, []byte("#-----BEGIN of old\n"))
	_, err = Parse(bytes.ReplaceAll(annotated, []byte("\n"), []byte("\r\n")))
	p.check(err)
}

func checkDamage[T any](t *testing.T, block []byte, parse func([]byte) ([]T, error)) {
	if found, err := parse(slices.Concat(block, block)); len(found) != 2 {
		t.Fatalf("%d of 2 sound blocks: %v", len(found), err)
	}
	damaged := [][]byte{block[1:], make([]byte, len(block)), slices.Concat(block[:40], block)}
	for size := 1; size < len(block)-1; size++ {
		damaged = append(damaged, block[:size])
	}
	for _, second := range damaged {
		if _, err := parse(slices.Concat(block, second)); err == nil {
			t.Fatalf("no error for %q", second)
		}
	}
}
