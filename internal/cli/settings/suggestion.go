package settings

import (
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
)

// suggestion replaces a setting that does not exist.
type suggestion struct {
	// setting is its name here, "" if there is none.
	setting string
	// value is the new value, if it differs from the given one.
	value string
	// instead is advice if there is no such setting.
	instead string
}

const (
	notNeeds = "Miruvor does without it; leave it out"
)

// otherNames has settings of etcd with another name here or none, and other names that
// people use for Miruvor's settings, in the form of notation.Fold.
var otherNames = foldedNames(map[string]suggestion{
	"data-dir":                    {setting: "data"},
	"data-path":                   {setting: "data"},
	"dir":                         {setting: "data"},
	"directory":                   {setting: "data"},
	"path":                        {setting: "data"},
	"storage":                     {setting: "data"},
	"store":                       {setting: "data"},
	"volume":                      {setting: "data"},
	"listen-client-urls":          {setting: "client"},
	"listen":                      {setting: "client"},
	"address":                     {setting: "client"},
	"addr":                        {setting: "client"},
	"bind":                        {setting: "client"},
	"client-port":                 {setting: "client"},
	"listen-peer-urls":            {setting: "peer"},
	"peer-port":                   {setting: "peer"},
	"advertise-client-urls":       {setting: "advertise-client"},
	"initial-advertise-peer-urls": {setting: "advertise-peer"},
	"advertise-peer-urls":         {setting: "advertise-peer"},
	"cluster":                     {setting: "initial-cluster"},
	"members":                     {setting: "initial-cluster"},
	"peers":                       {setting: "initial-cluster"},
	"cluster-token":               {setting: "initial-cluster-token"},
	"token":                       {setting: "initial-cluster-token"},
	"shards":                      {setting: "initial-shards"},
	"node-name":                   {setting: "name"},
	"quota":                       {setting: "quota-backend-bytes"},
	"cache":                       {setting: "cache-bytes"},
	"cache-size":                  {setting: "cache-bytes"},
	"config-file":                 {setting: "config"},
	"enable-pprof":                {setting: "pprof"},
	"max-request-size":            {setting: "max-request-bytes"},
	"unsafe-no-fsync":             {setting: "durability", value: "os"},
	"auth-token-ttl":              {setting: "token-ttl"},
	"debug":                       {setting: "log-level", value: "debug"},
	"log":                         {setting: "log-level"},
	"listen-metrics-urls":         {setting: "metrics"},
	"peer-trusted-ca-file":        {setting: "peer-ca-file"},
	"peer-ca":                     {setting: "peer-ca-file"},
	"peer-cert-allowed-cn":        {setting: "peer-allowed-names"},
	"peer-cert-allowed-hostname":  {setting: "peer-allowed-names"},
	"client-cert-auth":            {setting: "client-cert-required"},
	"trusted-ca-file":             {setting: "client-ca-file"},
	"cert":                        {setting: "cert-file"},
	"key":                         {setting: "key-file"},
	"client-ca":                   {setting: "client-ca-file"},
	"cacert":                      {setting: "client-ca-file"},

	"client-transport-security": {instead: "write cert-file, key-file and client-ca-file"},
	"peer-transport-security": {
		instead: "write peer-ca-file, peer-cert-file and peer-key-file",
	},
	"peer-client-cert-auth": {instead: "nodes always show a certificate; leave it out"},
	"peer-auto-tls":         {instead: "miruvor cert makes certificates for --peer-ca-file"},
	"snapshot-count":        {instead: notNeeds},
	"max-snapshots":         {instead: notNeeds},
	"max-wals":              {instead: notNeeds},
	"logger":                {instead: notNeeds},
	"log-outputs":           {instead: "the log goes to standard error; leave it out"},
	"strict-reconfig-check": {instead: notNeeds},
	"enable-v2":             {instead: notNeeds},
	"enable-grpc-gateway":   {instead: notNeeds},
	"wal-dir":               {instead: "the log lies in the data directory; leave it out"},
	"auth-token": {
		instead: "jwt-private-key names the key for JSON Web Tokens; without it, leave this out",
	},
	"force-new-cluster": {instead: "miruvor recover goes on with one node"},
	"discovery":         {instead: "initial-cluster names the members"},
	"discovery-srv":     {instead: "initial-cluster names the members"},
})

// addressSettings are the settings with a host:port.
var addressSettings = map[string]bool{
	"client": true, "peer": true, "advertise-client": true, "advertise-peer": true,
	"metrics": true,
}

func foldedNames(names map[string]suggestion) map[string]suggestion {
	folded := make(map[string]suggestion, len(names))
	for name, m := range names {
		folded[notation.Fold(name)] = m
	}
	return folded
}

// Suggest returns a suggestion for an unknown name, nil if none of the known
// names is similar.
func Suggest(name string, known []string) *suggestion {
	if m, ok := otherNames[notation.Fold(name)]; ok {
		return &m
	}
	first, _, _ := strings.Cut(strings.ReplaceAll(name, "-", "_"), "_")
	if strings.EqualFold(first, "data") {
		return &suggestion{setting: "data"}
	}
	if near := notation.Nearest(name, known); near != "" {
		return &suggestion{setting: near}
	}
	return nil
}

// Advice returns the text of the suggestion: before, the setting, between, and the
// value, which is text unless the suggestion has one.
func (m *suggestion) Advice(before, between, text string) string {
	if m.setting == "" {
		return m.instead
	}
	if m.value != "" {
		text = m.value
	}
	if _, err := strconv.ParseUint(text, 10, 16); err == nil && addressSettings[m.setting] {
		text = ":" + text // a port without a host
	}
	name := m.setting
	if before == term.EnvPrefix {
		name = strings.TrimPrefix(term.EnvName(name), term.EnvPrefix)
	}
	return "write " + before + name + between + text
}
