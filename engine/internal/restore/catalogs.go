package restore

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

// Package engine documents these errors.
var (
	ErrNoBackup        = errors.New("no backup found")
	ErrAmbiguousBackup = errors.New("the prefix contains the backups of several stores; choose one by its store ID")
	ErrNotRecoverable  = errors.New("cannot restore")
	ErrNoTimeRange     = errors.New("no recoverable time range")
	ErrEarlierRelease  = errors.New("an earlier release uploaded the log for this time, so the restore could lack writes that its node applied late")
	ErrMissingObjects  = errors.New("a part of the backup is missing or corrupt")
	ErrPartialRestore  = errors.New("only a part of the backup was restored")
)

// LoadCatalogs returns at least one catalog, or an error.
func LoadCatalogs(ctx context.Context, store objstore.Store, storeID string) (catalogs []*catalog.Catalog, err error) {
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
	catalogs, err := LoadCatalogs(ctx, store, storeID)
	if err != nil {
		return nil, err
	}
	if len(catalogs) == 1 {
		return catalogs[0], nil
	}
	var choices strings.Builder
	for _, c := range catalogs {
		fmt.Fprintf(&choices, "\n  %s: %s", strings.Join(append([]string{c.Listing[0].Store}, Hosts(c)...), " "), recoverable(ExactRanges(c)))
	}
	return nil, fmt.Errorf("%w:%s", ErrAmbiguousBackup, &choices)
}

// ExactRanges returns the times to which a restore is certain to be complete.
func ExactRanges(c *catalog.Catalog) []catalog.Range {
	return catalog.Subtract(c.Ranges(), c.LateTimes(bucket.StandaloneNode)...)
}

// Hosts returns the sorted host names of the nodes that have uploaded the log.
func Hosts(c *catalog.Catalog) []string {
	hosts := map[string]string{} // by node; the newest, because each restart of a container can change it
	for _, s := range c.Segments {
		if h := s.Header; h.Host != "" || h.Node != bucket.StandaloneNode {
			hosts[h.Node] = cmp.Or(h.Host, hosts[h.Node], h.Node)
		}
	}
	return slices.Compact(slices.Sorted(maps.Values(hosts)))
}

// recoverable describes ranges for an error message.
func recoverable(ranges []catalog.Range) string {
	if len(ranges) == 0 {
		return ErrNoTimeRange.Error()
	}
	var texts []string
	for _, r := range ranges {
		texts = append(texts, utc(r.From).Format(time.RFC3339Nano)+" to "+utc(r.To).Format(time.RFC3339Nano))
	}
	return "recoverable from " + strings.Join(texts, " and from ")
}

func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
