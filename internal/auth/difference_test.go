package auth

import (
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// expectFieldsCompared fails for a field that equal ignores: its change would go unseen.
func expectFieldsCompared[T any](t *testing.T, equal func(a, b *T) bool) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		var zero, other T
		v := reflect.ValueOf(&other).Elem().FieldByIndex(field.Index)
		for v.Kind() == reflect.Struct {
			v = v.Field(0)
		}
		switch v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
		if equal(&zero, &other) {
			t.Errorf("%T.%s is not compared", zero, field.Name)
		}
	}
}

func TestAllFieldsAreCompared(t *testing.T) {
	expectFieldsCompared(t, (*User).equal)
	expectFieldsCompared(t, (*Role).equal)
	expectFieldsCompared(t, func(a, b *Permission) bool { return a.Equal(*b) })
}

type sharer struct{ ledger *admission.Ledger }

func (s sharer) Ledger() *admission.Ledger { return s.ledger }

func newSharer() sharer { return sharer{admission.NewLedger(admission.Config{})} }

func TestChangeReachesAffectedUsersAndAccounts(t *testing.T) {
	key := Permission{Key: []byte("k")}
	before := Tables{
		Users: []User{
			{Name: "a", Roles: []string{"r"}},
			{Name: "b", Roles: []string{"q", "r"}},
			{Name: "c", Tenant: "s"},
			{Name: "d", Tenant: "t"},
			{Name: "e", Tenant: "t"},
		},
		Roles:   []Role{{Name: "r", Permissions: []Permission{key}}},
		Tenants: []Tenant{{Name: "s"}, {Name: "t"}},
	}
	tenants := func(list ...Tenant) Change {
		return func(t Tables) (Tables, error) { t.Tenants = list; return t, nil }
	}
	for i, c := range []struct {
		change Change
		// affected are the users of before. Accounts are named by one letter.
		affected, accounts string
	}{
		{AddUser("f", nil), "", "abfst"},
		{DeleteUser("a"), "a", "bst"},
		{DeleteUser("c"), "c", "abt"},
		{DeleteUser("d"), "d", "abst"},
		{JoinTenant("t", []string{"b"}), "b", "ast"},
		{AddRole("q"), "b", "abst"},
		{DeleteRole("r"), "ab", "abst"},
		{RevokePermission("r", key.Key, nil), "ab", "abst"},
		{GrantPermission("r", Permission{Key: key.Key, Access: Write}), "ab", "abst"},
		{tenants(Tenant{Name: "s"}), "de", "abdes"},
		{tenants(Tenant{Name: "s", Share: kv.Share{Weight: 2}}, before.Tenants[1]), "c", "abst"},
	} {
		after, err := c.change(before)
		k, affected, accounts := &Keeper{policy: Policy{Sharer: newSharer()}}, "", ""
		for _, v := range []*view{{tables: before}, {tables: after}} {
			k.updateAccounts(v)
			k.known.Store(v)
		}
		for _, at := range before.affectedUsers(&after) {
			affected += before.Users[at].Name
		}
		for _, letter := range "abcdefst" {
			name, l := string(letter), k.policy.Ledger()
			if l.Of(admission.UserName(name)) != nil || l.Of(admission.TenantName(name)) != nil {
				accounts += name
			}
		}
		if err != nil || affected != c.affected || accounts != c.accounts {
			t.Errorf("change %d affects %q, and leaves accounts %q: %v", i, affected, accounts, err)
		}
	}
}
