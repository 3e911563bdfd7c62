package follow

import (
	"context"
	"fmt"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// Service is the gRPC service whose method Catalog takes a Poll, and returns a Catalog.
	Service = "miruvor.Standby"
	// StandbyKey is the gRPC metadata for auth.StandbyTenant. Other sources ignore it.
	StandbyKey = "miruvor-standby"
	// BehalfKey is the gRPC metadata for auth.Behalf. It is binary, since a name may be any text.
	BehalfKey = "miruvor-behalf-bin"
)

// Host has the tenants of the local node. Its first methods are those of hosting.Node.
type Host interface {
	ShardMap() *placement.Map
	RefreshMap(ctx context.Context) error
	ChangeMap(ctx context.Context, c tenancy.Command) error
	Room(ctx context.Context) (tenancy.Room, error)
	// Follower returns the Store of a tenant. It blocks only if the node's map lacks that.
	Follower(ctx context.Context, tenant kv.ShardID) (*Store, error)
	// Marks asks all nodes how far the tenants' logs are applied. It omits those in doubt.
	Marks(ctx context.Context) map[kv.ShardID]uint64
}

// HostSource is a Source that may have tenants.
type HostSource interface {
	// Catalog returns errors.ErrUnsupported from etcd.
	Catalog(ctx context.Context, p Poll) (*Catalog, error)
	// Tenant returns the client for an auth.ExactTenant. It shares the connections and tokens.
	Tenant(exact string) Source
}

// Poll is a standby's request for a Catalog.
type Poll struct {
	// Known is the version that the standby has, if any.
	Known string `json:"known,omitempty"`
	// Standby is set in the regular polls. They get marks.
	Standby kv.Standby `json:"standby,omitzero"`
	// Keys asks for nothing but Catalog.Owners.
	Keys *kv.Range `json:"keys,omitempty"`
}

// Catalog is all that a cluster has beside the keys and leases of its tenants. It is immutable.
type Catalog struct {
	Cluster kv.ClusterID `json:"cluster"`
	// Revision is that of the default tenant, from before the rest was read.
	Revision kv.Revision `json:"revision"`
	Version  string      `json:"version"`
	// Marks are those of Host.Marks. A tenant whose mark stays has not changed.
	Marks map[kv.ShardID]uint64 `json:"marks,omitempty"`
	// Owners are the tenants that have claimed some of Poll.Keys.
	Owners []kv.TenantID `json:"owners,omitempty"`
	// Contents is nil in the answer to a Poll that knows the version.
	*Contents
}

// Contents are the tenants and users of a Catalog.
type Contents struct {
	tenancy.Export
	Users auth.Tables `json:"users"`
}

// Catalog answers a standby, linearizably. It needs Config.Host.
func (s *Store) Catalog(ctx context.Context, p Poll) (*Catalog, error) {
	if p.Keys != nil {
		return s.tellOwners(ctx, *p.Keys)
	}
	head, err := s.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte{0}), CountOnly: true})
	if err != nil {
		return nil, err
	}
	users, err := s.readUsers(ctx)
	if err == nil {
		err = s.cfg.Host.RefreshMap(ctx) // a tenant exists before its users
	}
	if err != nil {
		return nil, err
	}
	c, m := &Catalog{Cluster: s.Standing().Cluster, Revision: head.Revision}, s.shardMap()
	c.Version = fmt.Sprint(c.Cluster, m.System.Catalog, users.version, users.checksum)
	if c.Version != p.Known {
		c.Contents = &Contents{tenancy.NewExport(m, users.Tenants), users.ForStandby(m)}
	}
	if p.Standby.Cluster != 0 {
		s.standbys.note(p.Standby, s.cfg.Runtime.Now())
		c.Marks = s.cfg.Host.Marks(ctx)
	}
	return c, nil
}

var noMap = new(placement.Map)

// shardMap returns the map of a cluster. That of a tenant is empty.
func (s *Store) shardMap() *placement.Map {
	if s.cfg.Host == nil {
		return noMap
	}
	return s.cfg.Host.ShardMap()
}

func (s *Store) hasTenants() bool { return len(s.shardMap().Tenants) > 0 }
