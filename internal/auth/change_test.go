package auth

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestNamesMustBeUTF8(t *testing.T) {
	for _, add := range []Change{AddUser("a\xff", nil), AddRole("a\xff")} {
		if _, err := add(Tables{}); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("%v, want a refusal", err)
		}
	}
}
