package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard/objstore"
)

var (
	// ErrNoBackup means that an object store contains no continuous backup, or none with the requested ID.
	ErrNoBackup = errors.New("no backup found")
	// ErrAmbiguousBackup means that an object store contains the backups of several stores, and none was chosen.
	ErrAmbiguousBackup = errors.New("the prefix contains the backups of several stores; choose one by its store ID")
	// ErrNotRecoverable means that a continuous backup cannot be restored completely to the requested time.
	ErrNotRecoverable = errors.New("cannot restore")
	// ErrNoTimeRange accompanies ErrNotRecoverable if no other time can be selected either.
	ErrNoTimeRange = errors.New("no recoverable time range")
	// ErrEarlierRelease accompanies ErrNotRecoverable if the log does not show which writes precede the requested
	// time. ObjectRestoreOptions.AllowMissing restores the writes that are known to precede it.
	ErrEarlierRelease = errors.New("an earlier release uploaded the log for this time, so the restore could lack writes that its node applied late")
	// ErrMissingObjects accompanies the error of a restore that ObjectRestoreOptions.AllowMissing would complete in part.
	ErrMissingObjects = errors.New("a part of the backup is missing or corrupt")
	// ErrPartialRestore means that a restore has created a usable data directory, but without RestoredPoint.Missing.
	ErrPartialRestore = errors.New("only a part of the backup was restored")
)

// ObjectBackup describes the continuous backup of one standalone server or cluster.
type ObjectBackup struct {
	StoreID string `json:"storeId"`
	// Hosts are the host names of the nodes that have uploaded the log, sorted. For a node that did not record
	// its host name, it is the node name.
	Hosts  []string `json:"hosts,omitempty"`
	Shards int      `json:"shards"` // after the newest split; 0 if no state can be read
	// Objects and Bytes count everything under the store ID, including the object-store tier.
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Ranges are the times that can be restored, oldest first.
	Ranges []TimeRange `json:"ranges"`
	// Latest is the point that a restore without a time reaches. It is zero if that restore fails.
	Latest time.Time `json:"latest,omitzero"`
	// Problems describes corrupt or missing objects, and unreliable times. Ranges and Latest do not depend on them.
	Problems []string `json:"problems,omitempty"`
}

// TimeRange is a range of times, including both ends.
type TimeRange struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// String returns both times in RFC 3339 format.
func (r TimeRange) String() string {
	return r.From.Format(time.RFC3339Nano) + " to " + r.To.Format(time.RFC3339Nano)
}

// ListObjectBackups describes the continuous backups in an object store, ordered by store ID. If storeID
// is not empty, it describes only that one. It reads all states and the header of every log segment, but
// no blocks. It fails with ErrNoBackup if there is no backup.
func ListObjectBackups(ctx context.Context, store objstore.Store, storeID string) ([]*ObjectBackup, error) {
	catalogs, err := loadCatalogs(ctx, store, storeID)
	var backups []*ObjectBackup
	for _, c := range catalogs {
		backups = append(backups, describeCatalog(c))
	}
	return backups, err
}

// loadCatalogs returns at least one catalog, or an error.
func loadCatalogs(ctx context.Context, store objstore.Store, storeID string) (catalogs []*catalog.Catalog, err error) {
	prefix := ""
	if storeID != "" {
		prefix = storeID + "/"
	}
	listings, err := catalog.List(ctx, store, prefix)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(listings)) {
		if l := listings[id]; len(l.Of(bucket.KindState))+len(l.Of(bucket.KindLog)) > 0 {
			c, err := catalog.Load(ctx, store, l)
			if err != nil {
				return nil, err
			}
			catalogs = append(catalogs, c)
		}
	}
	switch {
	case len(catalogs) > 0:
		return catalogs, nil
	case storeID != "":
		return nil, fmt.Errorf("%w for the store ID %q", ErrNoBackup, storeID)
	}
	return nil, fmt.Errorf("%w; check the bucket and the prefix", ErrNoBackup)
}

// loadCatalog returns the catalog of storeID, or the only one if storeID is empty.
func loadCatalog(ctx context.Context, store objstore.Store, storeID string) (*catalog.Catalog, error) {
	catalogs, err := loadCatalogs(ctx, store, storeID)
	if err != nil {
		return nil, err
	}
	if len(catalogs) == 1 {
		return catalogs[0], nil
	}
	var choices strings.Builder
	for _, c := range catalogs {
		b := describeCatalog(c)
		fmt.Fprintf(&choices, "\n  %s: %s", strings.Join(append([]string{b.StoreID}, b.Hosts...), " "), recoverable(b.Ranges))
	}
	return nil, fmt.Errorf("%w:%s", ErrAmbiguousBackup, &choices)
}

func describeCatalog(c *catalog.Catalog) *ObjectBackup {
	b := &ObjectBackup{StoreID: c.Listing[0].Store, Shards: c.Layout.Shards, Objects: len(c.Listing), Bytes: c.Listing.Bytes(), Ranges: timeRanges(exactRanges(c))}
	hosts := map[string]string{} // by node; the newest, because each restart of a container can change it
	for _, s := range c.Segments {
		if h := s.Header; h.Host != "" || h.Node != standaloneNode {
			hosts[h.Node] = cmp.Or(h.Host, hosts[h.Node], h.Node)
		}
	}
	b.Hosts = slices.Compact(slices.Sorted(maps.Values(hosts)))
	for _, p := range c.Problems {
		b.Problems = append(b.Problems, p.Err.Error())
	}
	for _, r := range timeRanges(catalog.Subtract(c.Ranges(), exactRanges(c)...)) {
		b.Problems = append(b.Problems, fmt.Sprintf("an earlier release uploaded the log from %s, so a restore to these times can be incomplete", r))
	}
	if plan, err := c.Latest(); err == nil {
		b.Latest = utc(plan.Point)
	} else {
		b.Problems = append(b.Problems, "the latest point cannot be restored: "+err.Error())
	}
	return b
}

// exactRanges returns the times to which a restore is certain to be complete.
func exactRanges(c *catalog.Catalog) []catalog.Range {
	return catalog.Subtract(c.Ranges(), c.LateTimes(standaloneNode)...)
}

func timeRanges(ranges []catalog.Range) []TimeRange {
	out := []TimeRange{}
	for _, r := range ranges {
		out = append(out, TimeRange{utc(r.From), utc(r.To)})
	}
	return out
}

// recoverable describes ranges for an error message.
func recoverable(ranges []TimeRange) string {
	if len(ranges) == 0 {
		return ErrNoTimeRange.Error()
	}
	var texts []string
	for _, r := range ranges {
		texts = append(texts, r.String())
	}
	return "recoverable from " + strings.Join(texts, " and from ")
}
