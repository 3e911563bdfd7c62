package settings

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
)

// signInOptions are the settings for users and their authentication.
type signInOptions struct {
	tokenTTL              time.Duration
	privateKey, publicKey string
	algorithm             string
	bcryptCost            int
	// auditLog is the path of a file, auditToStderr, or "" for none.
	auditLog   string
	auditCalls *term.Choice
	certSignIn bool
}

// The choices for the calls in the audit log.
const (
	auditAll     = "all"
	auditChanges = "changes"
)

func (s *signInOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&s.tokenTTL, "token-ttl", 24*time.Hour,
		"how long a user who has signed in can use the token")
	term.AddPath(flags, &s.privateKey, "jwt-private-key", "",
		"give users JSON Web Tokens, as etcd can, signed with this\n"+
			"PEM file; else Miruvor's own tokens")
	term.AddPath(flags, &s.publicKey, "jwt-public-key", "",
		"PEM file to verify them with. It is enough if others sign\nthe tokens")
	flags.StringVar(&s.algorithm, "jwt-algorithm", "",
		"how they are signed, such as RS256, else what the key is\n"+
			"for. For HS256 the private key is any secret")
	flags.BoolVar(&s.certSignIn, "client-cert-sign-in", true,
		"a client's certificate signs in the user of its common\nname")
	flags.IntVar(&s.bcryptCost, "bcrypt-cost", 10,
		"work to check a new password; one more takes twice as long")
	term.AddPath(flags, &s.auditLog, "audit-log", "",
		"file that gets a line for each call: who, what, and the\n"+
			"result; stderr is the log")
	s.auditCalls = term.NewChoice(auditAll, auditChanges)
	term.AddChoice(cmd, s.auditCalls, "audit-calls", "",
		"with changes, calls that only read get a line only if\n"+
			"they are refused")
}

// policy returns the policy of the settings, or all errors.
func (s *signInOptions) policy() (auth.Policy, error) {
	p := auth.Policy{
		TokenTTL: s.tokenTTL, BcryptCost: s.bcryptCost, IgnoreCommonNames: !s.certSignIn,
		AuditChanges: s.auditCalls.Value == auditChanges,
	}
	var problems []error
	if s.tokenTTL < time.Second {
		problems = append(problems,
			fmt.Errorf("--token-ttl is %v, it must be 1s at least", s.tokenTTL))
	}
	if s.bcryptCost < auth.BcryptCostMin || s.bcryptCost > auth.BcryptCostMax {
		problems = append(problems, fmt.Errorf("--bcrypt-cost is %d, it must be from %d to %d",
			s.bcryptCost, auth.BcryptCostMin, auth.BcryptCostMax))
	}
	var err error
	p.JWT, err = s.jwt()
	return p, errors.Join(append(problems, err)...)
}

// jwt returns nil without JSON Web Tokens.
func (s *signInOptions) jwt() (*auth.JWT, error) {
	if s.privateKey == "" && s.publicKey == "" && s.algorithm == "" {
		return nil, nil //nolint:nilnil // no setting is no error
	}
	algorithm := s.algorithm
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
	private, err := readKey("jwt-private-key", s.privateKey)
	public, err2 := readKey("jwt-public-key", s.publicKey)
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
