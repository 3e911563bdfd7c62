package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
)

func (r *resolver) authPolicy() auth.Policy {
	r.atLeast("token-ttl", r.TokenTTL, time.Second)
	r.within("bcrypt-cost", r.BcryptCost, auth.BcryptCostMin, auth.BcryptCostMax)
	jwt, err := r.jwt()
	r.add(err)
	return auth.Policy{
		TokenTTL: r.TokenTTL, BcryptCost: r.BcryptCost, JWT: jwt, PrefixTenants: r.PrefixTenants,
		IgnoreCommonNames: !r.ClientCertSignIn, AuditChanges: r.AuditCalls == "changes",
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
	private, err := readKey("jwt-private-key", c.JWTPrivateKey)
	public, err2 := readKey("jwt-public-key", c.JWTPublicKey)
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	tokens, err := auth.NewJWT(algorithm, private, public)
	if err != nil {
		return nil, fmt.Errorf("--jwt-private-key: %w", err)
	}
	return tokens, nil
}

func readKey(flag, path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	data, err := os.ReadFile(path)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", flag, err)
	case len(data) == 0:
		return nil, fmt.Errorf("--%s: %s is empty", flag, path)
	}
	return data, nil
}
