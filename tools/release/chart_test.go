package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const chartDir = "../../deploy/helm/miruvor"

// require returns the path of a program. If it is not installed, the test is skipped, or with
// CI=true it fails.
func require(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	return path
}

// render returns what Helm makes of the chart.
func render(t *testing.T, settings ...string) string {
	t.Helper()
	helm := require(t, "helm")
	args := append([]string{"template", "miruvor", chartDir, "--namespace", "db"}, settings...)
	out, err := exec.Command(helm, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// commandLine returns the arguments of the container.
func commandLine(t *testing.T, rendered string) []string {
	t.Helper()
	_, rest, _ := strings.Cut(rendered, "          args:\n")
	list, _, found := strings.Cut(rest, "          env:\n")
	if !found {
		t.Fatalf("no arguments in\n%s", rendered)
	}
	var args []string
	for _, match := range regexp.MustCompile(`(?m)^ +- (.+)$`).FindAllStringSubmatch(list, -1) {
		args = append(args, match[1])
	}
	return args
}

// TestTheChartHasOptions renders all parts that are left out by default.
func TestTheChartHasOptions(t *testing.T) {
	rendered := render(t, "--set", "tls.secret=certs,serviceMonitor.enabled=true",
		"--set", "settings.quota-backend-bytes=8GiB,replicas=1,initialReplicas=1",
		"--set", "backup.to=s3://b/p,backup.secret=store,restore=s3://b/p/monday")
	for _, want := range []string{
		"--backup-to=s3://b/p\"\n            - --backup-every=1h\n            - --backup-keep=7d\n",
		"envFrom: [{secretRef: {name: store}}]",
		"            - restore\n            - \"s3://b/p/monday\"\n            - --if-empty\n",
		"secretName: store", "value: /etc/miruvor-store/AWS_SECRET_ACCESS_KEY",
		"kind: ServiceMonitor", "secretName: certs", "--client-cert-required",
		"name: MIRUVOR_QUOTA_BACKEND_BYTES\n              value: \"8GiB\"",
		"--initial-cluster=miruvor-0=miruvor-0.miruvor-peers.db.svc:2380\n",
	} {
		if !strings.Contains(rendered, want) {
			t.Errorf("%q is missing in\n%s", want, rendered)
		}
	}
}

func TestTheChartHasARoleAndEncrypts(t *testing.T) {
	const values = "--set=backup.to=s3://b/p,backup.credentials=web-identity," +
		"serviceAccount.create=true,serviceAccount.annotations.role=r,restoreKeySecret=private," +
		"backup.encryptTo={age1a,age1b}"
	rendered := render(t, values, "--set=restore=s3://b/p/monday")
	for want, times := range map[string]int{
		"kind: ServiceAccount": 1, `"role": "r"`: 1, `serviceAccountName: "miruvor"`: 1,
		"value: web-identity": 2, "--backup-encrypt-to=age1a,age1b": 2, "secretName: private": 1,
		"--decrypt-with=/etc/miruvor-restore/": 1, "mountPath: /etc/miruvor-restore": 1,
	} {
		if got := strings.Count(rendered, want); got != times {
			t.Errorf("%q is there %d times, want %d", want, got, times)
		}
	}
	if strings.Contains(render(t, values), "secretName: private") {
		t.Error("pods have the private key after the restore")
	}
}

func TestTheChartFollows(t *testing.T) {
	const values = "--set=follow.endpoints={e1,e2},follow.tlsSecret=certs,follow.userSecret=user"
	rendered := render(t, values)
	for _, want := range []string{
		"--follow=e1,e2", "--follow-key=/etc/miruvor-follow/", "mountPath: /etc/miruvor-follow",
		"secretName: certs", `{name: "user", key: MIRUVOR_FOLLOW_USER}`,
	} {
		if !strings.Contains(rendered, want) {
			t.Errorf("%q is missing in\n%s", want, rendered)
		}
	}
	if strings.Contains(render(t, values+",follow.clientCert=false"), "--follow-cert") {
		t.Error("pods need a client certificate")
	}
}

// TestTheChartWritesValuesAsText: Helm reads the numbers of a file as floating-point ones, and
// Kubernetes takes text alone for variables and labels.
func TestTheChartWritesValuesAsText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	const values = `
settings: {quota-backend-bytes: 8589934592, max-txn-ops: 1000000, pprof: true, split-at: [g, q]}
labels: {team: 7}
annotations: {checked: true, share: 0.5, "on": "off"}
nodeSelector: {ssd: true}
service: {type: LoadBalancer, allowPlaintext: true, annotations: {internal: true}}
`
	if err := os.WriteFile(file, []byte(values), 0o600); err != nil {
		t.Fatal(err)
	}
	rendered := render(t, "--values", file)
	for _, want := range []string{
		"MIRUVOR_QUOTA_BACKEND_BYTES\n              value: \"8589934592\"\n",
		"MIRUVOR_MAX_TXN_OPS\n              value: \"1000000\"\n",
		"MIRUVOR_PPROF\n              value: \"true\"\n",
		"MIRUVOR_SPLIT_AT\n              value: \"g,q\"\n",
		`"team": "7"`, `"checked": "true"`, `"share": "0.5"`, `"on": "off"`, `"ssd": "true"`,
		"annotations:\n    \"internal\": \"true\"\nspec:\n  type: LoadBalancer\n",
	} {
		if !strings.Contains(rendered, want) {
			t.Errorf("%q is missing in\n%s", want, rendered)
		}
	}
}

// TestTheChartRefusesUnknownValues, which would change nothing.
func TestTheChartRefusesUnknownValues(t *testing.T) {
	helm := require(t, "helm")
	for _, value := range []string{"replicaCount=5", "storage.class=ssd", "spread.zones=Always"} {
		out, err := exec.Command(helm, "template", "miruvor", chartDir, "--set", value).CombinedOutput()
		name, _, _ := strings.Cut(value, "=")
		if _, last, isNested := strings.Cut(name, "."); isNested {
			name = last
		}
		if err == nil || !strings.Contains(string(out), name) {
			t.Errorf("%s: %v\n%s", value, err, out)
		}
	}
}

// TestTheChartTakesOldValues: helm upgrade --reuse-values has none of those that are new.
func TestTheChartTakesOldValues(t *testing.T) {
	if rendered := render(t, "--set", "backup=null,restore=null,affinity=null",
		"--set", "serviceAccount=null,restoreKeySecret=null,follow=null",
		"--set", "stopWaitSeconds=null,initialClusterState=null,unsafeSkipPrepare=null",
		"--set", "service.annotations=null,spread.skipZoneCheck=null"); rendered != render(t) {
		t.Errorf("%s", rendered)
	}
}

// TestManifestsAreTheCharts: tools/manifests was run after the last change of the chart.
func TestManifestsAreTheCharts(t *testing.T) {
	require(t, "helm")
	dir := t.TempDir()
	if out, err := exec.Command("../manifests", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range []string{"compose.yaml", "kubernetes.yaml"} {
		diff := exec.Command("diff", filepath.Join("../../deploy", name), filepath.Join(dir, name))
		if out, err := diff.CombinedOutput(); err != nil {
			t.Errorf("run tools/manifests: %s: %v\n%s", name, err, out)
		}
	}
}

// TestObjectsNameTheirNamespace: the nodes' addresses have it, so in another one they would
// never find each other.
func TestObjectsNameTheirNamespace(t *testing.T) {
	rendered := render(t, "--set", "serviceMonitor.enabled=true")
	objects := strings.Count(rendered, "\nkind: ")
	if named := strings.Count(rendered, "\n  namespace: \"db\"\n"); named != objects {
		t.Errorf("%d of %d objects name it", named, objects)
	}
}

func TestComposeTakesTheValues(t *testing.T) {
	rendered := render(t, "--show-only", "templates/compose.yaml", "--set",
		"compose=true,replicas=2,initialReplicas=1,settings.log-level=a$b,backup.to=s3://b/p")
	for _, want := range []string{
		"MIRUVOR_INITIAL_CLUSTER: n1=n1:2380\n", "MIRUVOR_JOIN: n1:2380,n2:2380\n",
		"127.0.0.1:22379:2379", `MIRUVOR_LOG_LEVEL: "a$$b"`, `MIRUVOR_BACKUP_TO: "s3://b/p"`,
	} {
		if strings.Count(rendered, want) != 1 {
			t.Errorf("%q is not once in\n%s", want, rendered)
		}
	}
}
