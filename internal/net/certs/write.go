package certs

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/notation"
)

// Certificates may be read by everybody, keys by their owner.
const (
	certMode fs.FileMode = 0o644
	keyMode  fs.FileMode = 0o600
)

func existsError(path string) error {
	return fmt.Errorf("%s exists already: remove it first, or choose another name", path)
}

func pemOf(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// createFile writes a file that must not exist yet.
func createFile(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return existsError(path)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	// The umask of the process may have removed permissions.
	return errors.Join(err, f.Chmod(mode), f.Sync(), f.Close())
}

var certificateBlock = lazy.Regexp(
	`(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\r?\n?`)

// replaceLeaf replaces the first certificate of a file in place. The rest stays: a chain, a key
// or comments.
func replaceLeaf(path string, cert []byte) error {
	text, err := notation.ReadText(path)
	if err != nil {
		return err
	}
	leaf := certificateBlock().FindIndex(text)
	if leaf == nil {
		return fmt.Errorf("%s has no certificate in PEM form", path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(notation.Rewrite(f, slices.Replace(text, leaf[0], leaf[1], cert...)),
		f.Close())
}
