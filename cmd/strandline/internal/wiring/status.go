package wiring

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// buildInfo reports the Prometheus version whose API and PromQL the server implements, because
// clients use it to detect features. Strandline's own version is the revision.
func buildInfo(version string) api.BuildInfo {
	b := api.BuildInfo{Version: version, Revision: version, GoVersion: runtime.Version()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, dep := range info.Deps {
		if dep.Path == "github.com/prometheus/prometheus" {
			b.Version = releaseOf(dep.Version)
		}
	}
	return b
}

// releaseOf converts a version of the Prometheus module to its release: v0.316.2 is 3.16.2.
func releaseOf(module string) string {
	var minor, patch int
	if _, err := fmt.Sscanf(module, "v0.%d.%d", &minor, &patch); err != nil {
		return module
	}
	return fmt.Sprintf("%d.%d.%d", max(2, minor/100), minor%100, patch)
}

// FormatRetention formats the retention limits like Prometheus: "15d or 10GiB".
func FormatRetention(s engine.RetentionSettings) string {
	var bounds []string
	if s.Retention > 0 {
		bounds = append(bounds, commonmodel.Duration(s.Retention).String())
	}
	if s.Bytes > 0 {
		bounds = append(bounds, units.Base2Bytes(s.Bytes).String())
	}
	return strings.Join(bounds, " or ")
}

// blocks lists the blocks of all shards. Manifests are replaced atomically, so no lock is needed.
func (c *Core) blocks() ([]api.Block, error) {
	dirs, err := filepath.Glob(filepath.Join(c.o.Dir, "shards", "*"))
	if err != nil {
		return nil, err
	}
	var list []api.Block
	for _, dir := range dirs {
		m, err := shard.ReadManifest(vfs.OS{}, filepath.ToSlash(dir))
		if errors.Is(err, fs.ErrNotExist) {
			continue // nothing is flushed yet
		}
		if err != nil {
			return nil, err
		}
		for _, b := range m.Blocks {
			x := api.Block{ID: path.Join(strconv.Itoa(m.Shard), b.Name), MinTime: b.MinT, MaxTime: b.MaxT + 1, Stats: api.BlockStats{Samples: b.Samples}, Version: 1}
			x.Compaction.Level, x.Compaction.Sources = int(b.Tier)+1, []string{x.ID}
			if b.Object != nil {
				x.Object = &api.BlockObject{Key: b.Object.Key, Bytes: b.Object.Size}
			}
			list = append(list, x)
		}
	}
	return list, nil
}
