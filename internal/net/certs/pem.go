package certs

import (
	"bytes"
	"encoding/pem"
	"errors"

	"github.com/miruvor/miruvor/internal/lazy"
)

// pemBoundary matches the first and the last line of a block, and a first one that is cut off.
var pemBoundary = lazy.Regexp(`(?m)^[ \t]*-----(BEGIN|END)|^-{1,5}[BEGI]*\z`)

var errDamagedPEM = errors.New("a PEM block is damaged or cut off")

// decodePEM returns the contents of the blocks of one type. Text between blocks is allowed. A
// damaged block is an error, where pem.Decode would skip it.
func decodePEM(text []byte, blockType string) (contents [][]byte, err error) {
	unused := len(pemBoundary().FindAllIndex(text, -1))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if unused -= 2; block.Type == blockType {
			contents = append(contents, block.Bytes)
		}
	}
	// A crash can leave zeros in the place of whole blocks. One may end a C string.
	hasZeros := contents != nil && bytes.IndexByte(text[:len(text)-1], 0) >= 0
	if unused != 0 || hasZeros {
		return nil, errDamagedPEM
	}
	return contents, nil
}
