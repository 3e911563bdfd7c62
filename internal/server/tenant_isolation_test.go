package server_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// The names, keys and values of other tenants have the word secret. Their revisions and leases are
// near secretNumber.
const secretNumber = 7_777_777_700

var secrets = regexp.MustCompile(`secret|c2VjcmV0|[^\d.]77777777\d\d\b`)

// tenantMethods has the gRPC methods that a tenant may call, and their paths in etcd's JSON API.
var tenantMethods = map[string]string{
	"KV.Range": "kv/range", "KV.RangeStream": "", "KV.Put": "kv/put", "KV.Txn": "kv/txn",
	"KV.DeleteRange": "kv/deleterange", "KV.Compact": "kv/compaction", "Watch.Watch": "watch",
	"Lease.LeaseGrant": "lease/grant", "Lease.LeaseRevoke": "lease/revoke",
	"Lease.LeaseKeepAlive": "lease/keepalive", "Lease.LeaseTimeToLive": "lease/timetolive",
	"Lease.LeaseLeases": "lease/leases", "Cluster.MemberList": "cluster/member/list",
	"Maintenance.Alarm": "maintenance/alarm", "Maintenance.Status": "maintenance/status",
	"Maintenance.Defragment": "maintenance/defragment", "Maintenance.Hash": "maintenance/hash",
	"Maintenance.HashKV": "maintenance/hashkv", "Maintenance.Snapshot": "maintenance/snapshot",
	"Auth.AuthStatus": "auth/status", "Auth.Authenticate": "auth/authenticate",
	"Lock.Lock": "", "Lock.Unlock": "lock/unlock", "Election.Campaign": "",
	"Election.Proclaim": "election/proclaim", "Election.Leader": "election/leader",
	"Election.Observe": "election/observe", "Election.Resign": "election/resign",
	"Health.Check": "", "Health.List": "", "Health.Watch": "",
}

// tenantRoutes matches the HTTP routes that a tenant may call.
var tenantRoutes = regexp.MustCompile(`^\w+ /(read|write|update|delete)/` +
	`|^\w+ /v1/(kv|folders|txn|watch|leases|compact|revision|du|history|undo|alarms|auth/token)` +
	`|^GET /(|openapi.json|v1/(auth|backup|status|cluster|shards|nodes|nodes/\{\w+\}|slow|top))$` +
	`|^GET /v1/(events|auth/user)$`)

// TestTenantIsolation makes every call of every protocol as a tenant. Those that are not listed
// must be refused. No answer tells of another tenant, and none of these changes. The same holds for
// root, if it names a tenant.
func TestTenantIsolation(t *testing.T) { virtual.Test(t, testTenantIsolation) }

func testTenantIsolation(t *testing.T) {
	l, ctx := newLandlord(t), t.Context()
	l.addPrefix("secret")
	l.addPrefix("ann")
	must(l.CreateTenant(ctx, kvjson.TenantRequest{Name: "secret2"}))
	must(l.CreateTenant(ctx, kvjson.TenantRequest{Name: "bob", Password: "bob"}))
	others := map[string]string{"default": "secret", "secret": "/secret/", "secret2": "/ann/secret"}
	revisions := map[string]kv.Revision{}
	for tenant, key := range others {
		in := httpclient.InTenant(ctx, tenant)
		must(l.BumpRevision(in, secretNumber))
		must(l.LeaseGrant(in, kv.LeaseGrantRequest{ID: secretNumber, TTL: 1000}))
		must(l.LeaseGrant(in, kv.LeaseGrantRequest{ID: 1, TTL: 1000}))
		put := kv.PutRequest{Key: []byte(key), Value: []byte("secret"), Lease: 1}
		revisions[tenant] = must(kv.Put(in, l, put)).Revision
	}
	for _, user := range []string{"ann", "bob"} {
		ctx, token := l.signIn(user)
		l.callAllMethods(ctx, user, token)
		l.callAllRoutes(token)
	}
	l.callAllRoutes("")
	must(l.CreateTenant(ctx, kvjson.TenantRequest{Name: "cat", Password: "cat"}))
	l.callAllAsRootIn("cat")
	for tenant := range others {
		resp := must(l.Range(httpclient.InTenant(ctx, tenant), kv.RangeRequest{}))
		if len(resp.KVs) != 1 || resp.Revision != revisions[tenant] {
			t.Errorf("the tenant %s has changed: %+v", tenant, resp)
		}
	}
}

// callAllAsRootIn checks that each call acts in the tenant that root names, or is refused for it.
func (l *landlord) callAllAsRootIn(tenant string) {
	ctx, token := l.signIn("root")
	for route, code := range l.callExamples(token, tenant) {
		honors := tenantRoutes.MatchString(route) || route == "POST /v1/promote"
		if !honors && code != http.StatusBadRequest {
			l.t.Errorf("%s ignores the tenant: %d", route, code)
		}
	}
	for route, code := range l.callExamples(token, "missing") {
		if code < http.StatusBadRequest && route != "GET /" {
			l.t.Errorf("%s accepts a tenant that does not exist: %d", route, code)
		}
	}
	ctx = metadata.AppendToOutgoingContext(ctx, kvjson.TenantHeader, tenant)
	for name, m := range allMethods {
		answer := l.callMethod(ctx, m, requestFor(m, tenant))
		_, honors := tenantMethods[name]
		if l.expectNoSecret(name, answer); strings.Contains(answer, "does not act") == honors {
			l.t.Errorf("%s as root: %.300s", name, answer)
		}
	}
}

func (l *landlord) expectNoSecret(call, answer string) {
	if secrets.MatchString(answer) {
		l.t.Errorf("%s tells of another tenant: %.2000s", call, answer)
	}
}

// allMethods yields the gRPC methods, with names as in tenantMethods.
func allMethods(yield func(string, protoreflect.MethodDescriptor) bool) {
	for _, service := range []protoreflect.FullName{
		"etcdserverpb.KV", "etcdserverpb.Watch", "etcdserverpb.Lease", "etcdserverpb.Cluster",
		"etcdserverpb.Maintenance", "etcdserverpb.Auth", "v3lockpb.Lock", "v3electionpb.Election",
		"grpc.health.v1.Health",
	} {
		described := must(protoregistry.GlobalFiles.FindDescriptorByName(service))
		methods := described.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			m := methods.Get(i)
			if !yield(fmt.Sprint(service.Name(), ".", m.Name()), m) {
				return
			}
		}
	}
}

func (l *landlord) callAllMethods(ctx context.Context, user, token string) {
	for name, m := range allMethods {
		request := requestFor(m, user)
		answer := l.callMethod(ctx, m, request)
		path, allowed := tenantMethods[name]
		if strings.Contains(answer, "permission denied") == allowed {
			l.t.Errorf("%s as %s: %.300s", name, user, answer)
		}
		if l.expectNoSecret(name, answer); path != "" {
			l.callRoute("POST", "/v3/"+path, token, "", must(protojson.Marshal(request)))
		}
	}
}

// requestFor returns a request about the prefix /ann/, and the lease or member 1.
func requestFor(m protoreflect.MethodDescriptor, user string) *dynamicpb.Message {
	const keys = `"key":"L2Fubi8=","range_end":"L2FubjA="`
	name := "L2Fubi9h" // /ann/a
	switch m.Name() {
	case "Authenticate":
		name = user
	case "Lock":
		name = "L2Fubi9i" // /ann/b
	}
	text := fmt.Sprintf(`{%s,"create_request":{%[1]s},"perm":{%[1]s},"leader":{%[1]s},"name":%q,`+
		`"password":%q,"role":"root","ID":1,"TTL":100,"keys":true,`+
		`"peerURLs":["http://127.0.0.1:1"]}`, keys, name, user)
	request := dynamicpb.NewMessage(m.Input())
	must(0, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal([]byte(text), request))
	return request
}

// callMethod returns the first response or the error as text; of a snapshot, all responses.
func (l *landlord) callMethod(
	ctx context.Context, m protoreflect.MethodDescriptor, request *dynamicpb.Message,
) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	kind := &grpc.StreamDesc{ServerStreams: true, ClientStreams: m.IsStreamingClient()}
	path := fmt.Sprint("/", m.Parent().FullName(), "/", m.Name())
	stream := must(l.conn.NewStream(ctx, kind, path))
	_ = stream.SendMsg(request) // a refusal may come first; RecvMsg returns any error
	var text strings.Builder
	for {
		response := dynamicpb.NewMessage(m.Output())
		err := stream.RecvMsg(response)
		if fmt.Fprint(&text, response, err); err != nil || m.Name() != "Snapshot" {
			return text.String()
		}
	}
}

// callExamples sends the examples of openapi.json, and returns the status code of each route.
func (l *landlord) callExamples(token, tenant string) map[string]int {
	codes := map[string]int{}
	var described struct {
		Paths map[string]map[string]json.RawMessage
	}
	must(0, json.Unmarshal(must(os.ReadFile("../api/httpapi/openapi.json")), &described))
	for pattern, operations := range described.Paths {
		if pattern == "/openapi.json" || strings.HasPrefix(pattern, "/debug/") {
			continue // a constant, and a route that is off
		}
		delete(operations, "parameters")
		for method, text := range operations {
			var op struct {
				RequestBody struct {
					Content map[string]struct{ Example json.RawMessage }
				}
			}
			_ = json.Unmarshal(text, &op) // without an example, the body is empty
			method = strings.ToUpper(method)
			path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(pattern, "1")
			body := op.RequestBody.Content["application/json"].Example
			if pattern == "/v1/shards/{shard}" {
				body = []byte(`{"from":"host","to":"host"}`)
			}
			if strings.HasSuffix(pattern, "/rewind") {
				path += "?revision=1"
			}
			token := token
			if method == http.MethodDelete && pattern == "/v1/auth/token" {
				token = "" // the other calls still need it
			}
			codes[method+" "+pattern] = l.callRoute(method, path, token, tenant, body)
		}
	}
	return codes
}

// callAllRoutes sends the examples, and asks the health checks.
func (l *landlord) callAllRoutes(token string) {
	for route, code := range l.callExamples(token, "") {
		refused := code == http.StatusForbidden || code == http.StatusUnauthorized
		if !refused && !tenantRoutes.MatchString(route) {
			l.t.Errorf("%s is not refused: %d", route, code)
		}
	}
	for _, path := range []string{"/health", "/livez?verbose", "/readyz?verbose", "/version"} {
		l.callRoute("GET", path, token, "", nil)
	}
}

// callRoute checks an answer for secrets, and returns its status code.
func (l *landlord) callRoute(method, path, token, tenant string, body []byte) int {
	url := "http://" + l.config.Client + path
	req := must(http.NewRequestWithContext(l.t.Context(), method, url, bytes.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set(kvjson.TenantHeader, tenant)
	req.Close = true
	resp := send(l.t, req)
	defer resp.Body.Close()
	if strings.HasSuffix(path, "/watch") || strings.HasSuffix(path, "/observe") {
		body, _ = bufio.NewReader(resp.Body).ReadBytes('\n')
	} else {
		body = must(io.ReadAll(resp.Body))
	}
	l.expectNoSecret(method+" "+path, fmt.Sprint(resp.Header, string(body)))
	return resp.StatusCode
}
