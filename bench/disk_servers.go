package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// blockSizes is the output of `strandline inspect sizes` for one tier.
type blockSizes struct {
	Samples int64
	Bytes   struct{ Timestamps, Values, Headers, Rollups, Index, Total int64 }
}

// measureTier lets Strandline compact a copy of the server directory src, verifies the samples, and measures the blocks.
func (run *diskRun) measureTier(ctx context.Context, spec peers.Spec, src, tier string, r *diskResult) (blockSizes, error) {
	dir := src + "-" + tier
	err := withCopy(ctx, spec, src, dir, func(p *peers.Process) error {
		if err := awaitFirstMaintenance(ctx, p); err != nil {
			return err
		}
		return verifyRemoteRead(ctx, p, r.Summary)
	})
	if err != nil {
		return blockSizes{}, err
	}
	return run.inspect(ctx, dir, tier, r.Samples)
}

// inspect measures the blocks of a stopped Strandline. The tier must contain all samples.
func (run *diskRun) inspect(ctx context.Context, dir, tier string, samples int64) (blockSizes, error) {
	tiers, err := inspectSizes(ctx, run.inspector, dir)
	if err != nil {
		return blockSizes{}, err
	}
	if len(tiers) != 1 || tiers[tier].Samples != samples {
		return blockSizes{}, fmt.Errorf("expected %d samples, all in the %s tier, but found %+v", samples, tier, tiers)
	}
	return tiers[tier], nil
}

// inspectSizes returns the sizes of the blocks of a stopped Strandline, by tier.
func inspectSizes(ctx context.Context, binary, dir string) (tiers map[string]blockSizes, _ error) {
	text, err := exec.CommandContext(ctx, binary, "inspect", "sizes", filepath.Join(dir, "data", "shards")).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("strandline inspect sizes: %w: %s", err, text)
	}

	err = json.Unmarshal(text, &tiers)
	return tiers, err
}

// awaitFirstMaintenance waits until a Strandline that has just started has compacted its blocks and built their rollups.
func awaitFirstMaintenance(ctx context.Context, p *peers.Process) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Minute):
	}
	return pollUntil(ctx, func() (bool, error) {
		if err := p.Settle(ctx, time.Hour); err != nil {
			return false, err
		}
		// On a busy machine, a job can be in progress although the server uses little CPU time.
		var jobs []struct{}
		err := getData(ctx, http.DefaultClient, p.Base+"/api/v1/status/jobs", &jobs)
		return len(jobs) == 0, err
	})
}

// pollUntil calls done repeatedly until it returns true or an error.
func pollUntil(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// measurePeer stores a data set in VictoriaMetrics or Prometheus, verifies it, and returns its size in bytes.
func measurePeer(ctx context.Context, spec peers.Spec, dir string, r *diskResult) (int64, error) {
	if strings.HasPrefix(spec.Name, victoriaName) {
		return measureVictoria(ctx, spec, dir, r)
	}
	return measurePrometheus(ctx, spec, dir, r)
}

// measureVictoria returns the size of the merged parts and the index, without caches.
func measureVictoria(ctx context.Context, spec peers.Spec, dir string, r *diskResult) (int64, error) {
	spec = spec.WithArgs("-retentionPeriod=100y")
	// The restart writes all parts to disk.
	if err := withServer(ctx, spec, dir, func(p *peers.Process) error { return r.send(ctx, p) }); err != nil {
		return 0, err
	}
	err := withServer(ctx, spec, dir, func(p *peers.Process) error {
		if err := forceMerge(ctx, p); err != nil {
			return err
		}
		return verifyCount(ctx, p, r.Summary)
	})
	if err != nil {
		return 0, err
	}
	return fileBytes(filepath.Join(dir, "data", "data"), "*")
}

// forceMerge waits until VictoriaMetrics has merged its samples into one part.
func forceMerge(ctx context.Context, p *peers.Process) error {
	return pollUntil(ctx, func() (bool, error) {
		small, err1 := counter(ctx, p.Base, `vm_parts{type="storage/small"}`)
		big, err2 := counter(ctx, p.Base, `vm_parts{type="storage/big"}`)
		active, err3 := counter(ctx, p.Base, "vm_active_force_merges")
		if err := errors.Join(err1, err2, err3); err != nil || active > 0 {
			return false, err
		}
		if small+big <= 1 {
			return true, nil
		}
		// A request has no effect while a background merge is in progress, so it is repeated.
		_, err := get(ctx, p.Base+"/internal/force_merge")
		return false, err
	})
}

// measurePrometheus returns the size of one block with all samples, which is the best case for compaction.
func measurePrometheus(ctx context.Context, spec peers.Spec, dir string, r *diskResult) (int64, error) {
	// The long block duration keeps all samples in the head until the snapshot writes them.
	spec = spec.WithArgs("--web.enable-admin-api", "--storage.tsdb.min-block-duration=60d", "--storage.tsdb.retention.time=100y")
	err := withServer(ctx, spec, dir, func(p *peers.Process) error {
		if err := r.send(ctx, p); err != nil {
			return err
		}
		return snapshotPrometheus(ctx, p)
	})
	if err != nil {
		return 0, err
	}
	data := filepath.Join(dir, "data")
	if err := keepOnlySnapshot(data); err != nil {
		return 0, err
	}
	size, err := fileBytes(data, "*")
	if err != nil {
		return 0, err
	}
	return size, withServer(ctx, spec, dir, func(p *peers.Process) error { return verifyRemoteRead(ctx, p, r.Summary) })
}
