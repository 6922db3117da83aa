package config

import (
	"errors"
	"fmt"
	"time"
)

// Restore contains the settings with which a server restores a continuous backup into an empty data directory.
type Restore struct {
	// From is the location of the backup, with the connection settings of the object store. Its URL is empty if the
	// server restores nothing.
	From              ObjectStore
	StoreID, Replaces string
	Time              time.Time // zero: the latest point
	AllowMissing      bool
}

func restoring() []Setting {
	return []Setting{
		{Name: "restore-from", Type: "url", Help: "Continuous backup to restore if the data directory is empty: `s3://bucket/prefix` or `file:///path`. It uses the endpoint and the credentials of the object store. A cluster node restores only if all of cluster-peers belong to no cluster, and otherwise joins.", set: storeURL(func(c *Config) *string { return &c.Restore.From.URL })},
		{Name: "restore-store-id", Type: "string", Help: "Store ID of the backup to restore, if the prefix in restore-from contains more than one.", set: text(func(c *Config) *string { return &c.Restore.StoreID }, true)},
		{Name: "restore-time", Type: "string", Help: "Point in time that restore-from restores, such as 2026-01-31T09:15:00Z. Defaults to the latest.", set: restoreTime},
		{Name: "restore-replaces", Type: "string", Help: "ID of the newest store in object-store-url. It is required to restore an older store, so that a forgotten restore-from cannot bring back outdated data.", set: text(func(c *Config) *string { return &c.Restore.Replaces }, true)},
		{Name: "restore-allow-missing", Type: "bool", Default: "false", Switch: true, Help: "If objects of the backup in restore-from are lost, restore the remaining data and log what is missing.", set: boolean(func(c *Config) *bool { return &c.Restore.AllowMissing })},
	}
}

func restoreTime(c *Config, s string) error {
	c.Restore.Time = time.Time{}
	if s == "" {
		return nil
	}

	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil || t.IsZero() {
		return errors.New("expected a time in RFC 3339 format, such as 2026-01-31T09:15:00Z")
	}
	c.Restore.Time = t
	return nil
}

// check rejects settings with which the server would start empty, although a restore is intended.
func (r *Restore) check() []error {
	if r.From.URL != "" || *r == (Restore{}) {
		return nil
	}
	return []error{fmt.Errorf("restore-store-id, restore-time, restore-replaces and restore-allow-missing: %w: these settings require restore-from", ErrBadValue)}
}

// connectLike copies the connection settings, which a restore requires even if the server is isolated.
func (r *Restore) connectLike(o *ObjectStore) {
	if r.From.URL != "" {
		r.From = ObjectStore{URL: r.From.URL, Endpoint: o.Endpoint, Region: o.Region, InstanceCredentials: o.InstanceCredentials, AddressingStyle: o.AddressingStyle}
	}
}
