package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// pollInterval is the interval between polls of the users and roles. Without authentication no
	// view expires, and Change asks the nodes to poll, so openPollInterval will do.
	pollInterval, openPollInterval = 500 * time.Millisecond, time.Second
	// ViewTTL is how long a node trusts the users and roles that it has fetched. After a
	// revocation, Change waits this long, so that every node's view has expired.
	ViewTTL = 2 * time.Second
	// pollTimeout limits one fetch.
	pollTimeout = time.Second
	// fetchesMax is the number of concurrent fetches from which on callers wait, and share one.
	fetchesMax = 4
	// retryInterval is the pause between failed fetches while a request waits.
	retryInterval = 50 * time.Millisecond
	// newestTimeout is how long a call waits for the newest users and roles, while the system
	// shard elects a leader.
	newestTimeout = 5 * time.Second
)

// Keeper caches and updates the cluster's users and roles. Its methods are safe for
// concurrent use.
type Keeper struct {
	records kv.RecordStore
	// host and tenants are nil if records is no Host.
	host      Host
	tenants   *hosting.Manager
	log       *slog.Logger
	policy    Policy
	passwords *passwords
	renewals  renewals
	known     atomic.Pointer[view]
	accounts  atomic.Pointer[accountCache]
	// failure is the error of the last fetch, or nil.
	failure atomic.Pointer[error]
	// noted is the version that the node has recorded, or 0. noting is held while it writes one.
	noted  atomic.Uint64
	noting sync.Mutex
	// notedData is the record in the note, nil if that is damaged. noting guards it.
	notedData []byte
	// startedBlind means that the node had no view from its own replica at startedAt.
	startedBlind bool
	startedAt    time.Time
	// fetches counts the fetches started.
	fetches atomic.Uint64
	// firstFetchDone is closed after the first fetch, successful or not.
	firstFetchDone chan struct{}
	// fetching bounds the fetches of callers. installing serializes the changes of known.
	fetching, installing chan struct{}
	// retrying serializes the changes that have had a conflict.
	retrying chan struct{}
	pollNow  chan struct{}
	// running ends with stop.
	running context.Context
	stop    context.CancelFunc
	stopped sync.WaitGroup

	mu sync.Mutex
	// watches are notified of changes.
	watches map[*guardedWatches]struct{}
	// comparedAt has the last time at which a node had no tables that this one lacks.
	comparedAt map[kv.NodeID]time.Time
	// wider has the tables from before the last revocations in tenants, which these may still use.
	wider []*Tables
}

// NewKeeper starts polling the users and roles. The caller has to call Close.
func NewKeeper(records kv.RecordStore, log *slog.Logger, policy Policy) *Keeper {
	k := &Keeper{
		records: records, log: log, policy: policy,
		passwords:      newPasswords(policy.bcryptCost(), policy.Ledger()),
		firstFetchDone: make(chan struct{}), fetching: make(chan struct{}, fetchesMax),
		watches: map[*guardedWatches]struct{}{}, pollNow: make(chan struct{}, 1),
		retrying: make(chan struct{}, 1), installing: make(chan struct{}, 1),
		renewals: renewals{due: expiries{}}, comparedAt: map[kv.NodeID]time.Time{},
		startedAt: time.Now(),
	}
	if r, ok := records.LocalRecord(kv.RecordTokens); ok {
		k.renewals.install(r)
	}
	k.host, _ = records.(Host)
	if r, ok := records.LocalRecord(kv.RecordAuth); ok {
		if v, err := k.newView(r); err == nil && !k.lacksEnable(v) {
			k.updateAccounts(v)
			k.known.Store(v)
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	k.running, k.stop = ctx, stop
	if k.host != nil {
		k.startHosting(ctx)
	}
	if policy.RootReset != nil {
		k.stopped.Go(func() { k.serveResets(ctx, policy.RootReset) })
	}
	if policy.JWT == nil {
		k.stopped.Go(func() { k.syncRenewals(ctx) })
	}
	k.stopped.Go(func() { k.poll(ctx) })
	k.stopped.Go(func() { k.rereadRegularly(ctx) })
	return k
}

func (k *Keeper) startHosting(ctx context.Context) {
	k.host.TrustUsersFor(0)
	noted, v := k.host.NotedUsers(), k.known.Load()
	k.noted.Store(noted.Version)
	if k.notedData, k.startedBlind = noted.Data, v == nil; v != nil {
		k.noteAuth(v) // a restore or an earlier release has noted nothing
	}
	if err := k.installCopy(noted); err != nil {
		k.log.Warn("users and roles that this node has recorded not read", "err", err)
	}
	k.host.Answer(viewTopic, k.answerView)
	k.host.Answer(enabledTopic, k.answerEnabled)
	k.tenants = hosting.New(hosting.Config{
		Node: k.host, Users: usersRecord{k}, Runtime: sched.RealTime{}, Log: k.log,
		Temp: k.policy.Temp,
	})
	if k.policy.Registry != nil {
		k.policy.Registry.MustRegister(k.tenants)
	}
	k.stopped.Go(func() { k.tenants.Run(ctx) })
}

// Close ends the keeper.
func (k *Keeper) Close() {
	k.mu.Lock() // hurry starts no goroutine after this
	k.stop()
	k.mu.Unlock()
	k.stopped.Wait()
}

// poll refreshes the users and roles until ctx ends. Polls overlap: at a distance, a view would
// expire before the next one has arrived.
func (k *Keeper) poll(ctx context.Context) {
	for first := true; ctx.Err() == nil; first = false {
		k.stopped.Go(func() {
			if _, err := k.read(ctx); err != nil && ctx.Err() == nil {
				k.log.Debug("users and roles not read", "err", err)
				k.askPeers(ctx)
			}
			if first {
				close(k.firstFetchDone)
			}
			k.noteUsers()
		})
		interval := pollInterval
		if v := k.known.Load(); v.isFresh() && !v.tables.Enabled && k.failure.Load() == nil {
			interval = openPollInterval
		}
		select {
		case <-sched.Beat(interval):
		case <-k.pollNow:
		case <-ctx.Done():
		}
	}
}

// fetch returns a view whose fetch number is greater than after.
func (k *Keeper) fetch(ctx context.Context, after uint64) (*view, error) {
	select {
	case k.fetching <- struct{}{}:
		defer func() { <-k.fetching }()
	case <-ctx.Done():
		return nil, k.unknown()
	}
	if v := k.known.Load(); v != nil && v.fetch > after {
		return v, nil
	}
	return k.read(ctx)
}

// read fetches the users and roles from the system shard.
func (k *Keeper) read(ctx context.Context) (*view, error) {
	begun, number, before := time.Now(), k.fetches.Add(1), k.known.Load()
	var version, floor uint64
	if before != nil {
		floor = before.floor
	}
	if !before.isCopy() {
		version = floor
	}
	ctx, cancel := context.WithTimeout(ctx, k.policy.Timers.Beyond(pollTimeout))
	defer cancel()
	r, err := k.records.Record(ctx, kv.RecordAuth, version)
	if err == nil && k.needsMap(r, version) {
		err = k.host.RefreshMap(ctx)
	}
	k.failure.Store(nil)
	switch {
	case err != nil:
		k.failure.Store(&err)
		return nil, err
	case r.Version < floor:
		return nil, fmt.Errorf("%w: the system shard has lost the users and roles", kv.ErrNotReady)
	}
	select {
	case k.installing <- struct{}{}:
		defer func() { <-k.installing }()
		return k.confirm(r, before, begun, number)
	case <-ctx.Done():
		return nil, k.unknown()
	}
}

// needsMap reports whether a record is new, and may be about tenants that the node's map lacks, or
// still has. Before the first fetch, any is new.
func (k *Keeper) needsMap(r kv.Record, known uint64) bool {
	v := k.known.Load()
	if k.host == nil || v != nil && r.Version <= known && !v.confirmed.IsZero() {
		return false
	}
	return k.shardMap().System.LastTenant != 0 || namesTenants(r.Data) ||
		v != nil && v.namesTenants && (r.IsTail || r.Version <= known)
}

// confirm takes the result of a fetch. Fetches may end in any order: the newest record is at least
// as new as any of them has found. But the result replaces a copy that was the view before the
// fetch. The caller holds k.installing.
func (k *Keeper) confirm(r kv.Record, before *view, begun time.Time, number uint64) (*view, error) {
	v := k.known.Load()
	if v.isCopy() && before.isCopy() && v.version == before.version && v.confirmed.IsZero() {
		v = nil
	}
	if v != nil {
		begun, number = later(begun, v.confirmed), max(number, v.fetch)
	}
	if k.host != nil {
		k.host.TrustUsersFor(ViewTTL - time.Since(begun))
	}
	if v != nil && r.Version <= v.version {
		same := *v
		same.confirmed, same.fetch, same.floor = begun, number, v.version
		return k.rejoin(same), nil
	}
	next, err := k.nextView(r, before, v)
	if err != nil {
		return nil, err
	}
	next.confirmed, next.since, next.fetch = begun, time.Now(), number
	k.install(next)
	return next, nil
}

// unknown returns the error for a request that timed out waiting for the users and roles.
func (k *Keeper) unknown() error {
	cause := kv.ErrTimeout
	if failure := k.failure.Load(); failure != nil {
		cause = *failure
	}
	return fmt.Errorf("this node can't reach shard 0, to learn who may do what: %w", cause)
}

// newest returns the result of a read that begins now. It retries errors, so that a call doesn't
// fail because leaders change.
func (k *Keeper) newest(ctx context.Context) (*view, error) {
	ctx, cancel := context.WithTimeout(ctx, k.policy.Timers.Settings().RequestTimeout())
	defer cancel()
	var cause error
	for {
		v, err := k.fetch(ctx, k.fetches.Load())
		if err == nil {
			return v, nil
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return nil, cause
		}
	}
}

// install publishes a new view and ends the watches that it forbids. The caller holds
// k.installing.
func (k *Keeper) install(v *view) {
	k.recheckWatches(v) // first, since the new view lets them send what they hold
	k.updateAccounts(v)
	k.keepWider(k.known.Swap(v), v)
	k.recheckWatches(v) // also those that were added meanwhile
	k.noteAuth(v)
}

func (k *Keeper) recheckWatches(v *view) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for w := range k.watches {
		w.recheck(v)
	}
}

// Open reports whether authentication is known to be disabled.
func (k *Keeper) Open() bool {
	v := k.known.Load()
	return v.isFresh() && !v.tables.Enabled
}

// KnownRevision returns the revision of the users and roles that this node has last read.
func (k *Keeper) KnownRevision() uint64 {
	if v := k.known.Load(); v != nil {
		return v.tables.Revision
	}
	return 0
}

// unchangedSince reports whether the current view is fresh and has the same version as
// before, which may be nil.
func (k *Keeper) unchangedSince(before *view) bool {
	v := k.latest()
	return before != nil && v.isFresh() && v.version == before.version
}

// view returns a fresh view, fetching one if necessary. With stale, which is for
// serializable reads, an expired view is accepted.
func (k *Keeper) view(ctx context.Context, stale bool) (*view, error) {
	if v := k.latest(); v.isFresh() {
		return v, nil
	}
	select {
	case <-k.firstFetchDone:
	case <-ctx.Done():
		return nil, k.unknown()
	}
	for {
		v := k.latest()
		if v.isFresh() || v != nil && stale {
			return v, nil
		}
		v, err := k.fetch(ctx, k.fetches.Load())
		if err == nil {
			return v, nil
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// check returns nil if allowed permits the call. It reads the roles again before it
// refuses: the permission may be new.
func (k *Keeper) check(
	ctx context.Context, stale bool, allowed func(*User, *rights) error,
) error {
	if originOf(ctx).IsNode {
		return nil
	}
	fetches := k.fetches.Load()
	v, err := k.view(ctx, stale)
	if err != nil {
		return err
	}
	refused := k.checkIn(ctx, v, allowed)
	if errors.Is(refused, errExpired) && v.isFresh() && k.renewals.load(ctx, k.records) == nil {
		refused = k.checkIn(ctx, v, allowed)
	}
	if refused == nil || errors.Is(refused, kv.ErrTimeout) ||
		errors.Is(refused, kv.ErrRerouted) {
		return refused
	}
	again, err := k.fetch(ctx, fetches)
	isFinal := errors.Is(refused, kv.ErrUnauthenticated) ||
		errors.Is(refused, kv.ErrPermissionDenied)
	if err != nil && isFinal && !stale {
		if again, err = k.newest(ctx); err != nil {
			return err
		}
	}
	if err != nil || again.sameAs(v) {
		return refused
	}
	return k.checkIn(ctx, again, allowed)
}

func (k *Keeper) checkIn(
	ctx context.Context, v *view, allowed func(*User, *rights) error,
) error {
	if !v.tables.Enabled {
		return nil
	}
	u, err := k.caller(ctx, v)
	if err != nil {
		return err
	}
	r := v.rights(u.Name)
	meter.From(ctx).SetUser(u.Name, metered(cmp.Or(r.home, defaultTenant)))
	if r.home == nil {
		return denied(&u.User, "do anything: its tenant is deleted")
	}
	if u.outdated {
		old := *r
		old.outdated, r = true, &old
	}
	return allowed(&u.User, r)
}

// denied returns the error for a user who lacks a permission.
func denied(u *User, format string, args ...any) error {
	return kv.Because(kv.ErrPermissionDenied, "permission denied: user %q may not %s", u.Name,
		fmt.Sprintf(format, args...))
}

// RequireUser returns an error if authentication is enabled and the caller is not
// authenticated.
func (k *Keeper) RequireUser(ctx context.Context) error {
	if k.Open() {
		return nil
	}
	return k.check(ctx, false, anyUser)
}

// RequireRoot returns an error unless the caller has the role root. what names the
// action, as in "may not <what>". It is for calls that a Guard does not see.
func (k *Keeper) RequireRoot(ctx context.Context, what string) error {
	ctx, a := k.audit(ctx, what)
	return a.end(k.requireRoot(ctx, what))
}

func (k *Keeper) requireRoot(ctx context.Context, what string) error {
	if k.Open() {
		return nil
	}
	return k.check(ctx, false, func(u *User, r *rights) error {
		if r.root {
			return nil
		}
		return denied(u, "%s: that needs the role root", what)
	})
}

// Tables returns all current users and roles. It needs the role root, unless self reports
// that the request concerns only the caller's own user or roles.
func (k *Keeper) Tables(ctx context.Context, self func(u *User) bool) (*Tables, error) {
	ctx, a := k.audit(ctx, "ReadUsers")
	t, err := k.readTables(ctx, self)
	return t, a.end(err)
}

func (k *Keeper) readTables(ctx context.Context, self func(u *User) bool) (*Tables, error) {
	v, err := k.newestCatalog(ctx)
	if err != nil {
		return nil, err
	}
	err = k.check(ctx, false, func(u *User, r *rights) error {
		if r.root || self != nil && self(u) {
			return nil
		}
		return denied(u, "see users and roles: that needs the role root")
	})
	return &v.tables, err
}

// State reports whether authentication is enabled, and the revision of the users and roles.
func (k *Keeper) State(ctx context.Context) (enabled bool, revision uint64, err error) {
	v, err := k.newest(ctx)
	if err != nil {
		return false, 0, err
	}
	return v.tables.Enabled, v.tables.Revision, nil
}

// SignIn returns a token for a user. It returns ErrNotEnabled and ErrSignIn.
func (k *Keeper) SignIn(ctx context.Context, name, password string) (string, error) {
	ctx, a := k.audit(ctx, "SignIn")
	if a.auditEntry != nil {
		a.claimed = name
	}
	token, err := k.signIn(ctx, name, password)
	if err == nil {
		meter.From(ctx).SetUser(name, meter.Tenant{})
	}
	return token, a.end(err)
}

// HashPassword returns the hash to store for a password. The caller needs the role
// root, since it takes much CPU time.
func (k *Keeper) HashPassword(ctx context.Context, password string) ([]byte, error) {
	ctx, a := k.audit(ctx, "ChangeUsers")
	if err := k.requireRoot(ctx, "set passwords"); err != nil {
		return nil, a.end(err) // else Change writes the line
	}
	check, err := k.passwords.begin(ctx, "")
	if err != nil {
		return nil, err
	}
	defer check.Release()
	return hashPassword(password, k.policy.bcryptCost())
}
