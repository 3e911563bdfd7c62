package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/bench/load"
)

// checkTenants refuses what --tenants can't measure.
func (o *options) checkTenants() error {
	if !o.tenants {
		return nil
	}
	if slices.ContainsFunc(o.systems, takesEtcdFlags) || o.withTLS || o.split || o.profiles != "" {
		return errors.New("--tenants excludes etcd, miruvor-etcd, --tls, --split and --profiles")
	}
	for _, row := range o.rows {
		if strings.HasPrefix(row, "watch") || strings.HasPrefix(row, "compact") {
			return fmt.Errorf("--tenants excludes the row %s", row)
		}
	}
	return nil
}

// createTenants enables authentication, and returns a user for each new tenant.
func createTenants(ctx context.Context, binary, endpoint string, count int) ([]load.User, error) {
	password := rand.Text()
	root := "root:" + password
	commands := [][]string{{"user", "add", root, "--role=root"}, {"auth", "enable"}}
	users := make([]load.User, count)
	for i := range users {
		name := fmt.Sprint("t", i)
		users[i] = load.User{Name: name, Password: password}
		commands = append(commands,
			[]string{"user", "add", name + ":" + password, "--user", root},
			[]string{"tenant", "create", name, "--for", name, "--user", root})
	}
	for _, args := range commands {
		if err := administer(ctx, binary, endpoint, args...); err != nil {
			return nil, err
		}
	}
	return users, nil
}
