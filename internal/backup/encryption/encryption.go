// Package encryption encrypts and decrypts backups in age's format (age-encryption.org/v1), so
// that the age program reads them too. It owns the keys' syntax and the errors that users see.
//
// Invariants:
//
//  1. Writing needs only public keys.
//  2. An encrypted file is recognized by its contents, not its name.
//  3. No error repeats a private key, even one that was given in the wrong place.
package encryption

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// Recipients are public keys. The private key of any one of them decrypts.
type Recipients []age.Recipient

// Identities are private keys.
type Identities []age.Identity

// Encrypt encrypts what fill writes, and writes it to w. Without recipients, fill gets w itself.
func (r Recipients) Encrypt(w io.Writer, fill func(io.Writer) error) error {
	if len(r) == 0 {
		return fill(w)
	}
	plain, err := age.Encrypt(w, r...)
	if err != nil {
		return err
	}
	if err := fill(plain); err != nil {
		return err // without its last chunk, the output can't pass for complete
	}
	return plain.Close()
}

// magic begins a file of age, unless it is armored.
const magic = "age-encryption.org/"

// Decrypt returns the plaintext of a file, and reports whether the file is encrypted. It reads
// ahead in either case. name is for errors.
func (ids Identities) Decrypt(name string, file io.Reader) (_ io.Reader, encrypted bool, _ error) {
	in := bufio.NewReader(file)
	head, err := in.Peek(len(armor.Header))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, false, err
	case bytes.HasPrefix(head, []byte(magic)):
		file = in
	case string(head) == armor.Header:
		file = armor.NewReader(in)
	default:
		return in, false, nil
	}
	if len(ids) == 0 {
		return nil, true, fmt.Errorf("%s is encrypted: name the file of its private age key with "+
			"--decrypt-with", name)
	}
	plain, err := age.Decrypt(file, ids...)
	if _, isWrongKey := errors.AsType[*age.NoIdentityMatchError](err); isWrongKey {
		return nil, true, fmt.Errorf("%s is encrypted for another key: none of those in "+
			"--decrypt-with fits", name)
	}
	if err != nil {
		return nil, true, fmt.Errorf("%s can't be decrypted: %w", name, err)
	}
	return plain, true, nil
}
