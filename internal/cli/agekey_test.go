package cli

import (
	"os"

	"filippo.io/age"
	"github.com/rogpeppe/go-internal/testscript"
)

// agekey NAME writes a new private key to NAME.key, and sets $NAME to its public key.
func agekey(ts *testscript.TestScript, _ bool, args []string) {
	//lint:ignore SA1019 these are the keys that most people have
	key, err := age.GenerateX25519Identity()
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]+".key"), []byte(key.String()+"\n"), 0o600))
	ts.Setenv(args[0], key.Recipient().String())
}
