package bucketdata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/shard/objstore"
)

// Durations in milliseconds. The resolutions of Thanos are 0 (raw), fiveMinutes and hour.
const (
	minute      = 60_000
	fiveMinutes = 5 * minute
	hour        = 60 * minute
)

const (
	maxMetaBytes = 64 << 20
	metaReaders  = 16 // concurrent requests for meta.json
)

// meta is the content of meta.json.
type meta struct {
	Version          int
	ULID             string
	MinTime, MaxTime int64
	Stats            struct{ NumSamples uint64 }
	Compaction       struct{ Sources, Hints []string }
	Thanos           *thanosMeta
}

type thanosMeta struct {
	Version    int
	Labels     map[string]string
	Downsample struct{ Resolution int64 }
	Files      []struct {
		Path string `json:"rel_path"`
		Size int64  `json:"size_bytes"`
	}
	Extensions json.RawMessage // of any type
}

// partition returns the shard ID of a block that the partitioning compactor of Cortex has written, or "".
// All partitions of one compaction can have the same labels and sources.
func (m *thanosMeta) partition() string {
	var extensions struct {
		Partition struct {
			ID    int `json:"partition_id"` // starts at 0
			Count int `json:"partition_count"`
		} `json:"partition_info"`
	}
	if json.Unmarshal(m.Extensions, &extensions) != nil || extensions.Partition.Count <= 1 {
		return ""
	}
	return fmt.Sprintf("%d_of_%d", extensions.Partition.ID+1, extensions.Partition.Count)
}

// block describes a block of the bucket.
type block struct {
	dir   string                   // relative to the root of the bucket
	files map[string]objstore.Info // by the path within dir
	// indexed is set if the parent directory has the bucket index of Mimir or Cortex.
	indexed bool

	// These fields are from meta.json. They are valid if metaErr is nil.
	minT, maxT int64 // milliseconds; maxT is exclusive
	resolution int64
	samples    uint64            // in a downsampled block, the number of windows
	sources    []uint64          // sorted hashes of the IDs of the ingested blocks whose data it contains
	metaLabels map[string]string // all labels of meta.json
	partition  string            // see thanosMeta.partition
	metaErr    error
	filesErr   error // a file is missing, truncated or archived

	tenant string // empty if unknown
	blockLabels
}

// readMetas reads the meta.json of each block. It records invalid content in the block, and fails only
// if the store does.
func readMetas(ctx context.Context, store objstore.Store, blocks []*block) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(metaReaders)
	for _, b := range blocks {
		group.Go(func() error {
			data, err := objstore.ReadAll(ctx, store, b.files[metaFile].Key, maxMetaBytes)
			if errors.Is(err, objstore.ErrArchived) {
				b.metaErr = err
				return nil
			}
			if err != nil {
				return explainMissing(err)
			}
			b.metaErr = b.parseMeta(data)
			return nil
		})
	}
	return group.Wait()
}

// explainMissing adds the probable cause to an error about an object that was listed and no longer exists.
func explainMissing(err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("a block was deleted during the import; stop the compactor and import again: %w", err)
	}
	return err
}

// decodeMeta decodes and validates a meta.json. The section Thanos of the result is never nil.
func decodeMeta(data []byte) (*meta, error) {
	var m meta
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("invalid meta.json: %w", err)
	}
	if m.Thanos == nil {
		m.Thanos = &thanosMeta{}
	}
	resolution := m.Thanos.Downsample.Resolution
	switch {
	case m.Version != 1 || m.Thanos.Version > 1:
		return nil, fmt.Errorf("unsupported meta.json version %d with Thanos version %d; only version 1 is supported", m.Version, m.Thanos.Version)
	case m.MinTime >= m.MaxTime:
		return nil, fmt.Errorf("invalid meta.json: minTime %d is not before maxTime %d", m.MinTime, m.MaxTime)
	case resolution != 0 && resolution != fiveMinutes && resolution != hour:
		return nil, fmt.Errorf("unsupported resolution of %d ms; only raw, 5m and 1h blocks are supported", resolution)
	}
	return &m, nil
}

func (b *block) parseMeta(data []byte) error {
	m, err := decodeMeta(data)
	if err != nil {
		return err
	}
	b.minT = m.MinTime
	b.maxT = m.MaxTime
	b.resolution = m.Thanos.Downsample.Resolution
	b.samples = m.Stats.NumSamples
	b.metaLabels = m.Thanos.Labels
	b.partition = m.Thanos.partition()
	if len(m.Compaction.Sources) == 0 {
		m.Compaction.Sources = []string{path.Base(b.dir)}
	}
	for _, id := range m.Compaction.Sources {
		b.sources = append(b.sources, xxhash.Sum64String(id))
	}
	slices.Sort(b.sources)
	b.sources = slices.Compact(b.sources)
	b.filesErr = b.checkFiles(m.Thanos)
	return nil
}

// checkFiles compares the listed files with those that the block requires.
func (b *block) checkFiles(m *thanosMeta) error {
	sizes := map[string]int64{indexFile: 0, segmentName(1): 0} // 0 means unknown
	segments := 0
	for _, name := range slices.Sorted(maps.Keys(b.files)) {
		if b.files[name].Archived {
			return fmt.Errorf("%s: %w; restore it and import again", name, objstore.ErrArchived)
		}
		if isSegment(name) { // Chunks refer to segments by position, so none may be absent.
			segments++
			sizes[segmentName(segments)] = 0
		}
	}
	for _, f := range m.Files {
		if f.Path == indexFile || isSegment(f.Path) {
			sizes[f.Path] = f.Size
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		object, ok := b.files[name]
		if !ok {
			return fmt.Errorf("the file %s is missing", name)
		}
		if want := sizes[name]; want > 0 && object.Size != want {
			return fmt.Errorf("the file %s has %d bytes, but meta.json specifies %d", name, object.Size, want)
		}
	}
	return nil
}

func segmentName(number int) string { return fmt.Sprintf("%s/%06d", chunksDir, number) }

func isSegment(name string) bool { return strings.HasPrefix(name, chunksDir+"/") }

// size returns the size of all files in bytes.
func (b *block) size() (size int64) {
	for _, object := range b.files {
		size += object.Size
	}
	return size
}

// canMatch reports whether the labels that every series of the block gets satisfy the matchers.
func (b *block) canMatch(matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		if value := b.overrides.Get(m.Name); value != "" && !m.Matches(value) {
			return false
		}
	}
	return true
}

// floor rounds a timestamp down to a multiple of width.
func floor(t, width int64) int64 { return t - (t%width+width)%width }

// ceil rounds a timestamp up to a multiple of width.
func ceil(t, width int64) int64 { return floor(t+width-1, width) }
