package encryption

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"

	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/notation"
)

var (
	publicKey  = lazy.Regexp(`(?m)^age1\w+$`)
	privateKey = lazy.Regexp(`(?i)AGE-SECRET-KEY-(PQ-)?1`)
)

// ParseRecipients returns the keys of a list. An item is a public key, or the path of a file with
// one on each line.
func ParseRecipients(list []string) (Recipients, error) {
	var all Recipients
	for _, item := range list {
		some, err := parseRecipients(strings.TrimSpace(item))
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	// age refuses some combinations, such as post-quantum keys with others.
	return all, all.Encrypt(io.Discard, func(io.Writer) error { return nil })
}

func parseRecipients(item string) (keys Recipients, err error) {
	text := item
	if !publicKey().MatchString(item) && !privateKey().MatchString(item) {
		if text, err = readKeys(item); err != nil {
			return nil, fmt.Errorf("neither a public age key (age1…) nor a file of them: %w", err)
		}
	}
	if privateKey().MatchString(text) {
		return nil, errors.New("this is a private key; give its public key, which " +
			"age-keygen -y prints")
	}
	//lint:ignore SA1019 most people have X25519 keys; it takes post-quantum ones too
	if keys, err = age.ParseRecipients(strings.NewReader(text)); err != nil {
		return nil, fmt.Errorf("%s: want public keys from age-keygen: %w", item, err)
	}
	return keys, nil
}

// ReadIdentities returns the private keys in a file, as age-keygen writes them.
func ReadIdentities(path string) (Identities, error) {
	if privateKey().MatchString(path) || publicKey().MatchString(path) {
		return nil, errors.New("this is a key; give the path of a file with the private key")
	}
	text, err := readKeys(path)
	if err != nil {
		return nil, err
	}
	if !privateKey().MatchString(text) {
		return nil, fmt.Errorf("%s has no private key from age-keygen (AGE-SECRET-KEY-…). For SSH "+
			"keys, plugins and passphrases, pipe the backup through age -d", path)
	}
	keys, err := age.ParseIdentities(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

const keyFileBytesMax = 1 << 20

// readKeys reads a file without what editors add: a byte order mark, and spaces around lines.
func readKeys(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(notation.TextReader(file), keyFileBytesMax+1))
	if len(data) > keyFileBytesMax {
		return "", fmt.Errorf("%s is too large for a file of keys", path)
	}
	var text strings.Builder
	for line := range strings.Lines(string(data)) {
		text.WriteString(strings.TrimSpace(line) + "\n")
	}
	return text.String(), err
}
