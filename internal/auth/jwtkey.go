package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// JWTAlgorithms are the algorithms that tokens can be signed with, by their names in RFC
// 7518. They are etcd's.
var JWTAlgorithms = []string{
	"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "HS256",
	"HS384", "HS512", "EdDSA",
}

// NewJWT returns a signer and verifier of tokens for an algorithm of JWTAlgorithms. The
// keys are files in PEM form, and one of them may be empty: without the private one,
// tokens can only be verified. The private key of HS256, HS384 and HS512 is any secret,
// and they have no public one. An empty algorithm is derived from the key: RS256 for
// RSA, and ES256 or the like for elliptic curves.
func NewJWT(algorithm string, privateKey, publicKey []byte) (*JWT, error) {
	if strings.HasPrefix(algorithm, "HS") {
		if len(privateKey) == 0 {
			return nil, fmt.Errorf("%s needs a secret as the private key", algorithm)
		}
		return newJWT(jwt.GetSigningMethod(algorithm), privateKey, privateKey), nil
	}
	if len(privateKey)+len(publicKey) == 0 {
		return nil, errors.New("there is neither a private nor a public key")
	}
	private, public, err := readKeys(privateKey, publicKey)
	if err != nil {
		return nil, err
	}
	fitting := algorithmsFor(public)
	switch {
	case len(fitting) == 0:
		return nil, fmt.Errorf("a key of the kind %T can't sign tokens", public)
	case algorithm == "":
		algorithm = fitting[0]
	case !slices.Contains(fitting, algorithm):
		return nil, fmt.Errorf("%s does not fit the key, which is for %s", algorithm,
			strings.Join(fitting, ", "))
	}
	method := jwt.GetSigningMethod(algorithm)
	if private == nil {
		return newJWT(method, nil, public), nil
	}
	if _, err := method.Sign("", private); err != nil {
		return nil, fmt.Errorf("the private key can't sign by %s: %w", algorithm, err)
	}
	return newJWT(method, private, public), nil
}

// algorithmsFor returns the algorithms that a public key is for, the usual one first.
func algorithmsFor(public crypto.PublicKey) []string {
	switch key := public.(type) {
	case *rsa.PublicKey:
		return JWTAlgorithms[:6]
	case *ecdsa.PublicKey:
		switch key.Curve.Params().BitSize {
		case 256:
			return []string{"ES256"}
		case 384:
			return []string{"ES384"}
		case 521:
			return []string{"ES512"}
		}
	case ed25519.PublicKey:
		return []string{"EdDSA"}
	}
	return nil
}

// readKeys parses one key or both. It derives a missing public key from the private one,
// and checks that a given pair matches.
func readKeys(privateKey, publicKey []byte) (private crypto.Signer, public any, err error) {
	if len(publicKey) > 0 {
		public = firstKey(publicKey, func(der []byte) (any, error) {
			return x509.ParsePKIXPublicKey(der)
		}, func(der []byte) (any, error) {
			return x509.ParsePKCS1PublicKey(der)
		}, func(der []byte) (any, error) {
			certificate, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, err
			}
			return certificate.PublicKey, nil
		})
		if public == nil {
			return nil, nil, errors.New("the public key is no PEM file with a public key")
		}
	}
	if len(privateKey) == 0 {
		return nil, public, nil
	}
	private, _ = firstKey(privateKey, x509.ParsePKCS8PrivateKey, func(der []byte) (any, error) {
		return x509.ParsePKCS1PrivateKey(der)
	}, func(der []byte) (any, error) {
		return x509.ParseECPrivateKey(der)
	}).(crypto.Signer)
	if private == nil {
		return nil, nil, errors.New("the private key is no PEM file with a private key; " +
			"a secret needs HS256, HS384 or HS512")
	}
	own := private.Public()
	if same, ok := own.(interface{ Equal(crypto.PublicKey) bool }); public != nil &&
		(!ok || !same.Equal(public)) {
		return nil, nil, errors.New("the public key is not that of the private key")
	}
	return private, own, nil
}

// firstKey returns the first key in a PEM file that one of the functions can read, or nil.
// Some tools write other blocks in front of it.
func firstKey(file []byte, parsers ...func(der []byte) (any, error)) any {
	for {
		block, rest := pem.Decode(file)
		if block == nil {
			return nil
		}
		for _, parse := range parsers {
			if key, err := parse(block.Bytes); err == nil {
				return key
			}
		}
		file = rest
	}
}
