package app

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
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

// retention formats the retention limits like Prometheus: "15d or 10GiB".
func retention(c *config.Config) string {
	v := c.Values()
	var bounds []string
	for _, name := range []string{"retention", "retention-bytes"} {
		if v[name] != "0" && v[name] != "0s" {
			bounds = append(bounds, v[name])
		}
	}
	return strings.Join(bounds, " or ")
}

// maxRecoveryPointAge is the threshold of the alert StrandlineBackupBehind.
const maxRecoveryPointAge = 5 * time.Minute

// notifications returns the conditions that need an operator's attention.
func notifications(env *environment, db *engine.DB) (list []api.Notification) {
	add := func(text string, at time.Time) {
		list = append(list, api.Notification{Text: text, Date: at.UTC(), Active: true})
	}
	if at := env.reloads.failedAt(); !at.IsZero() {
		add("Configuration reload has failed.", at)
	}
	stats := db.Stats()
	if stats.ReadOnly {
		add("The disk is nearly full: writes are rejected.", time.Now())
	}
	for i, setting := range []string{"warm-dir", "cold-dir"} {
		if stats.TierFull[i+1] && !stats.TierFull[0] {
			add(fmt.Sprintf("The disk of %s is full: data stays in the previous tier.", setting), time.Now())
		}
	}
	if stats.Tier.Error != "" {
		add("The object-store tier is failing: "+stats.Tier.Error, time.Now())
	}
	if t := stats.Tier; t.Downloading && t.Blocks > 0 {
		add(fmt.Sprintf("The object-store tier is turned off: %d blocks (%d bytes) remain to be downloaded.", t.Blocks, t.Bytes), time.Now())
	} else if t.Downloading {
		add("The object-store tier is turned off on this node, but another node still uses it.", time.Now())
	}
	switch w := stats.Withheld; {
	case w == nil && stats.RulesPending:
		add("The retention rules in effect differ from this node's retention-rules. Check that all nodes are upgraded and have the same rules.", time.Now())
	case w == nil || w.Until.IsZero():
	case stats.RulesPending:
		add(fmt.Sprintf("The changed retention rules will delete or downsample %d samples at %s. To keep them, restore the previous retention-rules and reload.",
			w.Samples, w.Until.UTC().Format(time.RFC3339)), time.Now())
	default:
		add(fmt.Sprintf("The retention, %s, is much shorter than the age of the stored data: %d samples will be deleted at %s. To keep them, increase the retention and restart.",
			env.cfg.Retention, w.Samples, w.Until.UTC().Format(time.RFC3339)), time.Now())
	}
	if o := db.ObjectStatus(); o != nil {
		if o.Err != nil {
			add(fmt.Sprintf("Object store: %v.", o.Err), o.FailingSince)
		}
		if o.Previous != "" {
			add(fmt.Sprintf("Object store: switched from store %s to store %s, because %s.", o.Previous, o.Store, o.Reason), o.Since)
		}
		if o.RecoveryPointAge > maxRecoveryPointAge {
			add(fmt.Sprintf("The continuous backup is behind: a restore would lose the last %v.", o.RecoveryPointAge.Round(time.Second)), time.Now())
		}
	}
	for _, u := range db.LimitUses() {
		if u.Near() && u.Series > 0 {
			add(fmt.Sprintf("The active series of %s are above 80 %% of their limit, %d. Drop series at the sender or with write-relabel-configs, or raise %s.", cmp.Or(u.Of, "all metrics"), u.Limit, u.Setting), time.Now())
		}
	}
	return list
}

// blocks lists the blocks of all shards. Manifests are replaced atomically, so no lock is needed.
func (s *storage) blocks() ([]api.Block, error) {
	dirs, err := filepath.Glob(filepath.Join(s.cfg.Data, "shards", "*"))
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
