package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/notation"
)

func (r *resolver) authPolicy() auth.Policy {
	r.atLeast("token-ttl", r.TokenTTL, time.Second)
	r.within("bcrypt-cost", r.BcryptCost, auth.BcryptCostMin, auth.BcryptCostMax)
	jwt, err := r.jwt()
	r.add(err)
	kept, _ := notation.Whole(r.CompactionRetention) // autoCompaction checks it
	return auth.Policy{
		TokenTTL: r.TokenTTL, BcryptCost: r.BcryptCost, JWT: jwt, PrefixTenants: r.PrefixTenants,
		IgnoreCommonNames: !r.ClientCertSignIn, AuditChanges: r.AuditCalls == "changes",
		ReadOnly:        r.ReadOnly,
		CompactsByCount: r.CompactionMode == "revision" && kept > 0,
	}
}

// jwt returns nil without JSON Web Tokens.
func (c *Config) jwt() (*auth.JWT, error) {
	if c.JWTPrivateKey == "" && c.JWTPublicKey == "" && c.JWTAlgorithm == "" {
		return nil, nil //nolint:nilnil // no setting is no error
	}
	algorithm := c.JWTAlgorithm
	if algorithm != "" {
		i := slices.IndexFunc(auth.JWTAlgorithms, func(known string) bool {
			return strings.EqualFold(known, algorithm)
		})
		if i < 0 {
			return nil, fmt.Errorf("--jwt-algorithm is %q, it must be one of %s", algorithm,
				strings.Join(auth.JWTAlgorithms, ", "))
		}
		algorithm = auth.JWTAlgorithms[i]
	}
	read := notation.ReadText
	if strings.HasPrefix(algorithm, "HS") {
		read = os.ReadFile // a shared secret is bytes, not text
	}
	private, err := readKey(read, "jwt-private-key", c.JWTPrivateKey)
	public, err2 := readKey(read, "jwt-public-key", c.JWTPublicKey)
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	tokens, err := auth.NewJWT(algorithm, private, public)
	if err != nil {
		return nil, fmt.Errorf("--jwt-private-key: %w", err)
	}
	return tokens, nil
}

func readKey(read func(path string) ([]byte, error), flag, path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	data, err := read(path)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", flag, err)
	case len(data) == 0:
		return nil, fmt.Errorf("--%s: %s is empty", flag, path)
	}
	return data, nil
}
