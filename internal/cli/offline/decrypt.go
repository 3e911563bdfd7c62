package offline

import (
	"io"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/encryption"
	"github.com/miruvor/miruvor/internal/cli/term"
)

const decryptFlag = "decrypt-with"

// AddDecryption adds the flag that Identities and OpenBackup read.
func AddDecryption(cmd *cobra.Command) {
	term.AddPath(cmd.Flags(), new(string), decryptFlag, "",
		"file with private age keys, for encrypted backups\n["+term.DecryptWithEnv+"]")
}

// Identities returns the private keys that the flag or its variable names, if any.
func Identities(cmd *cobra.Command) (encryption.Identities, error) {
	source, path := term.DecryptWithEnv, term.Variable(os.Getenv(term.DecryptWithEnv))
	if cmd.Flags().Changed(decryptFlag) {
		source, path = "--"+decryptFlag, cmd.Flag(decryptFlag).Value.String()
	}
	if path == "" {
		return nil, nil
	}
	ids, err := encryption.ReadIdentities(path)
	if err != nil {
		return nil, term.Usagef("%s: %w", source, err)
	}
	return ids, nil
}

// decrypt makes an input return its plaintext.
func decrypt(in *term.Input, ids encryption.Identities) error {
	if pipe := in.Reader; in.Size < 0 { // it may block, so the command checks its settings first
		in.Reader = lazyReader(sync.OnceValues(func() (io.Reader, error) {
			plain, _, err := ids.Decrypt("it", pipe) // callers add the name to errors of Read
			return plain, err
		}))
		return nil
	}
	plain, encrypted, err := ids.Decrypt(in.Name, in.Reader)
	switch {
	case err != nil:
	case !encrypted && in.File != nil:
		_, err = in.File.Seek(0, io.SeekStart)
	default:
		in.Reader, in.File = plain, nil
	}
	return err
}

// lazyReader reads from the reader that it returns, which must always be the same.
type lazyReader func() (io.Reader, error)

// Read implements io.Reader.
func (open lazyReader) Read(p []byte) (int, error) {
	r, err := open()
	if err != nil {
		return 0, err
	}
	return r.Read(p)
}
