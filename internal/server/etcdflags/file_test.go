package etcdflags

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestFileMeansWhatItDoesToEtcd(t *testing.T) {
	const text = `
name: first
name: last
version: 3.7.3
enable-pprof: yes
wal-dir:
cors: ''
quota-backend-bytes: 8.589934592e+09
log-outputs: [stderr, a.log]
other: {a: [{b: c}]}
socket-options: {reuse-port: true}
discovery-config: {token: t, client: {dial-timeout: 1000000000, auth: {username: u}}}
`
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := "map[discovery-dial-timeout:1s discovery-token:t discovery-user:u enable-pprof:true " +
		"log-outputs:stderr,a.log name:last quota-backend-bytes:8589934592 " +
		"socket-reuse-port:true] [other version] <nil>"
	if got := fmt.Sprint(ReadFile(path)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
