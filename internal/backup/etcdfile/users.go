package etcdfile

import (
	"encoding/binary"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/bolt"
)

// users reads the users and roles.
func (r *reader) users() error {
	t := &r.summary.Tables
	t.Revision = 1
	_, err := r.each(bucketAuth, func(key, value []byte) error {
		switch string(key) {
		case keyAuthEnabled:
			t.Enabled = string(value) == "\x01"
		case keyAuthRevision:
			if len(value) == 8 {
				t.Revision = max(1, binary.BigEndian.Uint64(value))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = r.each(bucketUsers, func(key, value []byte) error {
		var u authpb.User
		if err := proto.Unmarshal(value, &u); err != nil {
			return r.corrupt("the user %.100q is damaged", key)
		}
		user := auth.User{Name: string(u.Name), Roles: u.Roles}
		if !u.Options.GetNoPassword() {
			user.PasswordHash = u.Password
		}
		t.Users = append(t.Users, user)
		return nil
	})
	if err != nil {
		return err
	}
	_, err = r.each(bucketRoles, func(key, value []byte) error {
		var stored authpb.Role
		if err := proto.Unmarshal(value, &stored); err != nil {
			return r.corrupt("the role %.100q is damaged", key)
		}
		role := auth.Role{Name: string(stored.Name)}
		for _, p := range stored.KeyPermission {
			if p.PermType < authpb.READ || p.PermType > authpb.READWRITE {
				continue // etcd stores any type, and these allow nothing
			}
			role.Permissions = append(role.Permissions, auth.Permission{
				Key: p.Key, RangeEnd: p.RangeEnd, Access: auth.Access(p.PermType),
			})
		}
		t.Roles = append(t.Roles, role)
		return nil
	})
	return err
}

// writeUsers writes the buckets of users and roles.
func writeUsers(w *bolt.Writer, t *auth.Tables) error {
	enabled := []byte{0}
	if t.Enabled {
		enabled[0] = 1
	}
	b := &bucketWriter{to: w}
	b.begin(bucketAuth)
	b.add([]byte(keyAuthEnabled), enabled)
	b.add([]byte(keyAuthRevision), binary.BigEndian.AppendUint64(nil, max(1, t.Revision)))
	b.begin(bucketUsers)
	for i := range t.Users {
		u := &t.Users[i]
		b.addMessage([]byte(u.Name), &authpb.User{
			Name: []byte(u.Name), Password: u.PasswordHash, Roles: u.Roles,
			Options: &authpb.UserAddOptions{NoPassword: len(u.PasswordHash) == 0},
		})
	}
	b.begin(bucketRoles)
	for i := range t.Roles {
		role := &authpb.Role{Name: []byte(t.Roles[i].Name)}
		for _, p := range t.Roles[i].Permissions {
			role.KeyPermission = append(role.KeyPermission, &authpb.Permission{
				PermType: authpb.Permission_Type(p.Access), Key: p.Key, RangeEnd: p.RangeEnd,
			})
		}
		b.addMessage(role.Name, role)
	}
	return b.err
}

// bucketWriter is a bolt.Writer with a sticky error.
type bucketWriter struct {
	to  *bolt.Writer
	err error
}

func (b *bucketWriter) begin(bucket string) {
	if b.err == nil {
		b.err = b.to.Begin(bucket)
	}
}

func (b *bucketWriter) add(key, value []byte) {
	if b.err == nil {
		b.err = b.to.Add(key, value)
	}
}

func (b *bucketWriter) addMessage(key []byte, value proto.Message) {
	data, err := proto.Marshal(value)
	if b.err == nil {
		b.err = err
	}
	b.add(key, data)
}
