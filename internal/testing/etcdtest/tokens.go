package etcdtest

import (
	"path"
	"strings"
)

// Signing says how a server signs JSON Web Tokens, or only verifies them.
type Signing struct {
	// Algorithm is a name of RFC 7518; "" means that the server has tokens of its own.
	Algorithm string
	// Private is a secret, Public a PEM file. One of them is nil.
	Private, Public []byte
}

// Signing returns the token settings that a script needs.
func (s *Script) Signing() (Signing, error) {
	if !s.Fresh() {
		return Signing{}, nil
	}
	algorithm, file, isJWT := strings.Cut(
		strings.TrimPrefix(strings.TrimPrefix(s.Steps[0].Request, verbFresh), " "), " ")
	if !isJWT {
		return Signing{}, nil
	}
	key, err := testdata.ReadFile(path.Join("testdata/keys", file))
	if strings.HasSuffix(file, ".pub") {
		return Signing{Algorithm: algorithm, Public: key}, err
	}
	return Signing{Algorithm: algorithm, Private: key}, err
}
