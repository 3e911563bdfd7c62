package follow

import (
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
)

// TestKeepsPasswords tries all sequences of up to four changes.
func TestKeepsPasswords(t *testing.T) {
	grant := func(key string, access auth.Access) auth.Change {
		return auth.GrantPermission("app", auth.Permission{Key: []byte(key), Access: access})
	}
	before, err := auth.All(
		auth.AddRole("app"), auth.AddRole("ops"), grant("a", auth.Read), grant("b", auth.Read),
		auth.AddUser("ann", []byte("old")), auth.SetRoles("ann", []string{"app", "ops"}),
		auth.AddUser(auth.Root, nil), auth.GrantRole(auth.Root, auth.Root), auth.Enable(nil),
	)(auth.Tables{Revision: 1})
	if err != nil {
		t.Fatal(err)
	}
	changes := []auth.Change{
		auth.SetPassword("ann", []byte("new")), auth.AddUser("ann", []byte("new")),
		auth.DeleteUser("ann"), auth.GrantRole("ann", "app"), auth.GrantRole("ann", auth.Root),
		auth.RevokeRole("ann", "app"), auth.DeleteRole("app"), auth.DeleteRole("ops"),
		auth.AddRole("app"), auth.AddRole(auth.Root), grant("a", auth.Write), grant("c", auth.Read),
		auth.RevokePermission("app", []byte("b"), nil), auth.Disable,
	}
	var walk func(after auth.Tables, path []int)
	walk = func(after auth.Tables, path []int) {
		guessed := after.WithPasswordsOf(&before)
		got, kept := keepsPasswords(&before, &guessed), guessed.Equal(&after)
		if got && !kept || len(path) == 1 && got != kept {
			t.Fatalf("after the changes %v it says %t", path, got)
		}
		for i := 0; i < len(changes) && len(path) < 4; i++ {
			if next, err := changes[i](after); err == nil {
				walk(next, append(path, i))
			}
		}
	}
	walk(before, nil)
}
