package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// ObjectStore contains the object-store settings.
type ObjectStore struct {
	URL, Endpoint, Region string
	InstanceCredentials   bool
	BackupKeep, TierAfter time.Duration // 0 disables the feature
	CacheBytes            int64

	AddressingStyle string // auto, path or virtual
	// The zero values select the defaults of the bucket.
	Encryption, KMSKeyID, StorageClass string
}

func objectStore() []Setting {
	return []Setting{
		{Name: "object-store-url", Type: "url", Help: "Location of continuous backups and of the object-store tier: `s3://bucket/prefix`, or `file:///path` for a mounted directory. Must be the same on every node.", set: storeURL(func(c *Config) *string { return &c.ObjectStore.URL })},
		{Name: "object-store-endpoint", Type: "url", Help: "URL of an S3-compatible service. Defaults to `AWS_ENDPOINT_URL`, or to Amazon S3.", set: webURL(func(c *Config) *string { return &c.ObjectStore.Endpoint })},
		{Name: "object-store-region", Type: "string", Help: "Region of the bucket. Defaults to `AWS_REGION`, or to the region that the service reports.", set: text(func(c *Config) *string { return &c.ObjectStore.Region }, true)},
		{Name: "object-store-addressing-style", Type: "string", Default: "auto", Help: "How requests name the bucket: `path` (in the URL's path), `virtual` (in the host name), or `auto`, which is virtual for Amazon S3, Google Cloud Storage and Alibaba Cloud OSS, and path for other services.", set: oneOf(func(c *Config) *string { return &c.ObjectStore.AddressingStyle }, "auto", "path", "virtual")},
		{Name: "object-store-encryption", Type: "string", Help: "Server-side encryption of new objects: `sse-s3` or `sse-kms`. Defaults to the encryption of the bucket.", set: storeEncryption},
		{Name: "object-store-kms-key-id", Type: "string", Help: "ID, ARN or alias of the key for `sse-kms` encryption. Defaults to the key that the service manages.", set: storeKMSKeyID},
		{Name: "object-store-storage-class", Type: "string", Help: "Storage class of new objects, such as `STANDARD_IA`. A class with a minimum size or duration applies only to blocks of at least 128 KiB. Archive classes are not allowed. Defaults to the class of the bucket.", set: storeClass},
		{Name: "object-store-instance-credentials", Type: "bool", Default: "false", Switch: true, Help: "Request credentials from the EC2, ECS or EKS metadata service if the environment and the AWS files have none.", set: boolean(func(c *Config) *bool { return &c.ObjectStore.InstanceCredentials })},
		{Name: "object-store-backup-keep", Type: "duration", Default: "0s", Help: "How far back a continuous backup in the object store can be restored, such as 14d. 0 disables continuous backup.", set: duration(func(c *Config) *time.Duration { return &c.ObjectStore.BackupKeep }, true)},
		{Name: "object-store-tier-after", Type: "duration", Default: "0s", Help: "Age at which blocks move to the object store, such as 60d. 0 keeps all data on the local disk, and downloads blocks that were moved earlier.", set: duration(func(c *Config) *time.Duration { return &c.ObjectStore.TierAfter }, true)},
		{Name: "object-store-cache-bytes", Type: "size", Default: "1GiB", Help: "Size of the disk cache for samples that are read from the object store. 0 disables the cache.", set: size(func(c *Config) *int64 { return &c.ObjectStore.CacheBytes }, 0)},
	}
}

// storeURL reads the location of an object store. Its error omits the value, which may contain a password.
func storeURL(field func(*Config) *string) setter {
	return func(c *Config, s string) error {
		u, err := url.Parse(s)
		if s != "" && (err != nil || u.User != nil || u.RawQuery != "" || u.Scheme != "s3" && u.Scheme != "file") {
			return errors.New("expected s3://bucket/prefix or file:///path, without credentials or parameters")
		}

		*field(c) = s
		return nil
	}
}

func storeEncryption(c *Config, s string) error {
	if c.ObjectStore.Encryption = ""; s == "" {
		return nil
	}
	return oneOf(func(c *Config) *string { return &c.ObjectStore.Encryption }, "sse-s3", "sse-kms")(c, s)
}

func storeKMSKeyID(c *Config, s string) error {
	if strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("%q must contain only ASCII characters and no white space", s)
	}
	c.ObjectStore.KMSKeyID = s
	return nil
}

// storeClass reads object-store-storage-class. It accepts unknown names, because providers have their own.
func storeClass(c *Config, s string) error {
	class := strings.ToUpper(s)
	if strings.Trim(class, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" {
		return fmt.Errorf("%q is not the name of a storage class, such as STANDARD_IA", s)
	}
	if class == "GLACIER" || class == "DEEP_ARCHIVE" {
		return fmt.Errorf("objects in the class %s cannot be read directly; use a class such as STANDARD_IA or GLACIER_IR", class)
	}
	c.ObjectStore.StorageClass = class
	return nil
}

// objectStoreSection returns the reader of the object-store mapping, which is the nested form of the
// object-store-* keys in table.
func objectStoreSection(table map[string]func(*yaml.Node) []error) func(*yaml.Node) []error {
	section := map[string]func(*yaml.Node) []error{"backup": func(n *yaml.Node) []error {
		if n.Kind != yaml.MappingNode || len(n.Content) == 0 {
			return []error{fmt.Errorf("line %d: object-store: backup: %w: expected a mapping such as {keep: 14d}", n.Line, ErrBadValue)}
		}
		return mapping(n, "object-store: backup: ", map[string]func(*yaml.Node) []error{"keep": table["object-store-backup-keep"]})
	}}
	for _, s := range objectStore() {
		read, seen := table[s.Name], false
		table[s.Name] = func(n *yaml.Node) []error {
			if seen {
				return []error{fmt.Errorf("line %d: %s: %w: key is repeated", n.Line, s.Name, ErrBadValue)}
			}
			seen = true
			return read(n)
		}
		section[s.Name[len("object-store-"):]] = table[s.Name]
	}
	return func(n *yaml.Node) []error { return mapping(n, "object-store: ", section) }
}

// check returns the invalid combinations. restores reports that restore-from uses the endpoint too.
func (o *ObjectStore) check(restores bool) []error {
	unusedEndpoint := o.Endpoint != "" && !restores
	var problem string
	switch bucketOnly := o.Encryption != "" || o.StorageClass != ""; {
	case o.URL == "" && (o.BackupKeep > 0 || o.TierAfter > 0 || unusedEndpoint || bucketOnly):
		problem = "url is missing"
	case o.KMSKeyID != "" && o.Encryption != "sse-kms":
		problem = "kms-key-id requires encryption: sse-kms"
	case bucketOnly && strings.HasPrefix(strings.ToLower(o.URL), "file:"):
		problem = "encryption and storage-class require an s3:// URL, and have no effect on a directory"
	default:
		return nil
	}
	return []error{fmt.Errorf("object-store: %w: %s", ErrBadValue, problem)}
}
