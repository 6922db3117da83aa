package config

import (
	"strings"
	"testing"
	"time"
)

func TestObjectStoreSection(t *testing.T) {
	const file = "object-store:\n  url: s3://bucket/prefix\n  endpoint: http://127.0.0.1:7070\n  backup: {keep: 14d}\n  tier-after: 60d\n"
	c, err := Load([]byte(file), map[string]string{"object-store-tier-after": "90d"})
	if err != nil {
		t.Fatal(err)
	}
	want := ObjectStore{URL: "s3://bucket/prefix", Endpoint: "http://127.0.0.1:7070", BackupKeep: 14 * 24 * time.Hour, TierAfter: 90 * 24 * time.Hour, CacheBytes: 1 << 30, AddressingStyle: "auto"}
	if again, err := Load([]byte(c.YAML()), nil); c.ObjectStore != want || err != nil || again.ObjectStore != want {
		t.Errorf("got %+v; its YAML loads with %v", c.ObjectStore, err)
	}

	for file, want := range map[string]string{
		file + "object-store-url: s3://other\n":                              "line 6: object-store-url: bad value: key is repeated",
		file + "  secret-key: hunter2\n":                                     `line 6: object-store: unknown key "secret-key"`,
		"object-store: {url: s3://b, backup: true}":                          "such as {keep: 14d}",
		"object-store: {url: s3://b, backup: {}}":                            "such as {keep: 14d}",
		"object-store: {url: s3://b, storage-class: glacier}":                "cannot be read directly",
		"object-store: {url: s3://b, storage-class: DEEP_ARCHIVE}":           "cannot be read directly",
		"object-store: {url: s3://b, storage-class: standard-ia}":            "not the name of a storage class",
		"object-store: {url: s3://b, encryption: true}":                      "not one of sse-s3, sse-kms",
		"object-store: {url: s3://b, encryption: sse-s3, kms-key-id: k}":     "requires encryption: sse-kms",
		"object-store: {url: s3://b, encryption: sse-kms, kms-key-id: 'k '}": "no white space",
		"object-store: {url: 'file:///mnt', encryption: sse-s3}":             "require an s3:// URL",
		"object-store: {url: s3://b, addressing-style: dns}":                 "not one of auto, path, virtual",
		"object-store: {tier-after: 60d}":                                    "url is missing",
		"object-store: {url: 's3://key:hunter2@bucket'}":                     "without credentials",
		"object-store: {url: https://bucket.example}":                        "expected s3://bucket/prefix",
	} {
		want = strings.ReplaceAll(want, "bad value", ErrBadValue.Error())
		if _, err := Load([]byte(file), nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got the error %v; want %q", file, err, want)
		}
	}
}

func TestObjectStoreUploadSettings(t *testing.T) {
	const file = "object-store: {url: s3://b, encryption: SSE-KMS, kms-key-id: 'arn:aws:kms:eu-west-1:1:key/a', storage-class: glacier_ir}"
	c, err := Load([]byte(file), map[string]string{"object-store-addressing-style": "path"})
	if err != nil {
		t.Fatal(err)
	}
	want := ObjectStore{URL: "s3://b", CacheBytes: 1 << 30, AddressingStyle: "path", Encryption: "sse-kms", KMSKeyID: "arn:aws:kms:eu-west-1:1:key/a", StorageClass: "GLACIER_IR"}
	if again, err := Load([]byte(c.YAML()), nil); c.ObjectStore != want || err != nil || again.ObjectStore != want {
		t.Errorf("got %+v; its YAML loads with %v", c.ObjectStore, err)
	}
}
