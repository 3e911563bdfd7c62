package archive

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

const (
	schemeS3   = "s3://"
	schemeFile = "file://"
)

// IsAddress reports whether text is the address of an archive, or of a backup in one, and
// not merely a path.
func IsAddress(text string) bool {
	return strings.HasPrefix(text, schemeS3) || strings.HasPrefix(text, schemeFile)
}

// New returns the archive of an address:
//
//	s3://BUCKET[/PREFIX][?endpoint=URL&region=NAME&path-style=true&credentials=SOURCE]
//	file:///PATH, or just the path
//
// It does not use the network. Errors are kv.ErrInvalid, and do not repeat the address,
// which may have a password in it by mistake.
func New(address string) (Archive, error) {
	switch {
	case strings.HasPrefix(address, schemeS3):
		return newBucket(address, os.Getenv)
	case strings.HasPrefix(address, schemeFile):
		u, err := url.Parse(address)
		if err != nil || u.Host != "" && u.Host != "localhost" || u.Path == "" {
			return nil, kv.Invalid("the address of a folder is file:/// and its path")
		}
		return newFolder(u.Path)
	case strings.Contains(address, "://"):
		return nil, kv.Invalid("an address begins with s3:// or file://")
	}
	return newFolder(address)
}

// split splits a backup's address into its archive and name. The name may also come last,
// after the options.
func split(address string) (Archive, string, error) {
	path, options, hasOptions := strings.Cut(address, "?")
	if slash := strings.LastIndexByte(options, '/'); slash >= 0 {
		if _, ok := parseName(options[slash+1:]); ok {
			path, options = strings.TrimSuffix(path, "/")+options[slash:], options[:slash]
		}
	}
	slash := strings.LastIndexByte(path, '/')
	dir, name := path[:slash+1], path[slash+1:]
	if hasOptions && strings.HasPrefix(address, schemeS3) {
		dir += "?" + options
	}
	if name == "" || dir == schemeS3 {
		return nil, "", kv.Invalid("the address names no backup")
	}
	if strings.HasPrefix(address, schemeFile) {
		unescaped, err := url.PathUnescape(name)
		if err != nil {
			return nil, "", kv.Invalid("the address has a %% that begins no escape")
		}
		name = unescaped
	}
	a, err := New(dir)
	return a, name, err
}

// bucketAddress is the parsed address of a bucket, completed from AWS's variables and
// files.
type bucketAddress struct {
	bucket, prefix string
	endpoint       *url.URL
	region         string
	// pathStyle is nil to have it chosen by the endpoint.
	pathStyle *bool
	// credentials is one of sources.
	credentials string
	// caBundle is a file of CAs for the store and the source of credentials, or "".
	caBundle string
}

// String returns the whole address, so that it means the same elsewhere. It leaves out the source
// of credentials, which each machine chooses for itself.
func (b *bucketAddress) String() string {
	options := url.Values{}
	if endpoint := b.endpoint.String(); endpoint == awsEndpoint(b.region) {
		options.Set("region", b.region)
	} else {
		options.Set("endpoint", endpoint)
		if b.region != regionDefault {
			options.Set("region", b.region)
		}
	}
	if b.pathStyle != nil {
		options.Set("path-style", strconv.FormatBool(*b.pathStyle))
	}
	u := url.URL{Scheme: "s3", Host: b.bucket, Path: "/" + b.prefix}
	return u.String() + "?" + strings.NewReplacer("%3A", ":", "%2F", "/").Replace(options.Encode())
}

// awsEndpoint returns the AWS endpoint of a region.
func awsEndpoint(region string) string { return fmt.Sprintf("https://s3.%s.amazonaws.com", region) }

func parseBucket(address string, getenv func(string) string) (bucketAddress, error) {
	var b bucketAddress
	u, err := url.Parse(address)
	if err != nil {
		if reason, ok := errors.AsType[*url.Error](err); ok {
			err = reason.Err
		}
		return b, kv.Invalid("it can't be read: %v", err)
	}
	switch {
	case u.User != nil:
		return b, kv.Invalid("it has a user or a password in it. Keys come from " +
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from ~/.aws/credentials")
	case u.Host == "":
		return b, kv.Invalid("it names no bucket; write s3://BUCKET/PREFIX")
	case u.Fragment != "":
		return b, kv.Invalid("it has a #; write %%23 for one in a name")
	}
	b.bucket = u.Host
	if b.prefix = strings.Trim(u.Path, "/"); b.prefix != "" {
		b.prefix += "/"
	}
	profile := readProfile(getenv)
	endpoint := cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"),
		profile["endpoint_url"])
	b.region = cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), profile["region"])
	b.credentials = cmp.Or(getenv(CredentialsEnv), sourceKeys)
	b.caBundle = cmp.Or(getenv("AWS_CA_BUNDLE"), profile["ca_bundle"])
	for name, values := range u.Query() {
		switch value := values[0]; name {
		case "endpoint":
			endpoint = value
		case "region":
			b.region = value
		case "credentials":
			b.credentials = value
		case "path-style":
			is, err := strconv.ParseBool(value)
			if err != nil {
				return b, kv.Invalid("path-style is true or false")
			}
			b.pathStyle = &is
		default:
			return b, kv.Invalid("%q is no option; there are endpoint, region, path-style and "+
				"credentials", name)
		}
	}
	if !slices.Contains(sources, b.credentials) {
		return b, kv.Invalid("credentials, or %s, must be one of %s", CredentialsEnv,
			strings.Join(sources, ", "))
	}
	return b, b.complete(endpoint)
}

// complete sets the endpoint.
func (b *bucketAddress) complete(endpoint string) error {
	if endpoint == "" {
		if b.region == "" {
			return kv.Invalid("the region of the bucket is missing: add ?region=eu-central-1, or " +
				"set AWS_REGION. For a store that is not Amazon's, add ?endpoint=https://HOST")
		}
		endpoint = awsEndpoint(b.region)
	}
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" ||
		u.Scheme != "https" && u.Scheme != "http" {
		return kv.Invalid("the endpoint must be like https://s3.example.com, without a path or keys")
	}
	b.endpoint = u
	if b.region == "" {
		b.region = regionDefault
	}
	return nil
}

// regionDefault is accepted by stores that have no regions.
const regionDefault = "us-east-1"

// readProfile returns the settings of the chosen profile in AWS's files, except those
// that need another server or a program.
func readProfile(getenv func(string) string) map[string]string {
	profile := cmp.Or(getenv("AWS_PROFILE"), "default")
	home, _ := os.UserHomeDir()
	settings := map[string]string{}
	for _, file := range []string{
		cmp.Or(getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config")),
		cmp.Or(getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")),
	} {
		data, err := notation.ReadText(file)
		if err != nil {
			continue // it need not exist; without keys the store says so
		}
		readSection(string(data), profile, settings)
	}
	return settings
}

// readSection adds the settings of a section of a file: lines of name = value below
// [profile], or [profile NAME] in the configuration.
func readSection(data, profile string, into map[string]string) {
	here := false
	for line := range strings.Lines(data) {
		text := strings.TrimSpace(line)
		if section, ok := strings.CutPrefix(text, "["); ok {
			name, _, _ := strings.Cut(section, "]")
			name = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), "profile "))
			here = name == profile
			continue
		}
		isNested := line[0] == ' ' || line[0] == '\t' // of a setting with several values
		if name, value, ok := strings.Cut(text, "="); ok && here && !isNested && text[0] != '#' {
			into[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
}
