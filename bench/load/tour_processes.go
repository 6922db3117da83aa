package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/testport"
)

// environment has the Go memory limit that a server derives from the limit of its container.
func (t *Tour) environment() []string {
	return []string{"GOGC=", fmt.Sprint("GOMEMLIMIT=", t.MemoryBytes/10*9), "STRANDLINE_FAILPOINT=short-intervals:1"}
}

func (r *stepRun) startServers(ctx context.Context) error {
	config, err := r.writeRules()
	if err != nil {
		return err
	}
	bucket := filepath.Join(r.Dir, "bucket")
	if err := errors.Join(os.MkdirAll(bucket, 0o755), r.assignClusterAddrs()); err != nil {
		return err
	}
	nodes := r.step.nodes
	if nodes == nil {
		nodes = []string{firstNode}
	}
	r.servers = make([]*peers.Process, len(nodes))
	g, ctx := errgroup.WithContext(ctx)
	for i, node := range nodes {
		flags := append(workload.AgedIdleFlags(), "--config", config, "--scrub-rate=0", "--self-scrape-interval=0", "--series-idle-after=1m")
		if node != splitCopy {
			flags = append(flags, "--shards=1", "--backup-dir", filepath.Join(r.Dir, node, "backups"))
		}
		if r.step.storeFlag != nil {
			flags = append(flags, r.step.storeFlag(r.Tour))
		}
		if r.step.bucket {
			flags = append(flags, "--object-store-url=file://"+bucket)
		}
		if len(nodes) > 1 {
			flags = append(flags, r.clusterFlags(node)...)
		}
		spec := peers.Strandline(r.Binary, append(flags, r.step.flags...)...)
		spec.Name = node
		spec.Wrapper = append([]string{"env"}, r.environment()...)
		g.Go(func() (err error) {
			r.servers[i], err = peers.Start(ctx, spec, filepath.Join(r.Dir, node))
			return err
		})
	}
	return g.Wait()
}

func (t *Tour) assignClusterAddrs() (err error) {
	if t.clusterAddrs != nil {
		return nil
	}
	t.clusterAddrs = map[string]string{}
	for _, node := range allNodes() {
		if t.clusterAddrs[node], err = testport.Next(); err != nil {
			return err
		}
	}
	return nil
}

// clusterFlags makes the first three nodes replicate the shard. The fourth joins without a replica.
func (t *Tour) clusterFlags(node string) []string {
	addrs := t.clusterAddrs
	flags := []string{"--cluster-node", node, "--cluster-listen", addrs[node], "--consistency=linearizable", "--cluster-heartbeat=1s"}
	if node == "n4" {
		return append(flags, "--cluster-join", addrs[firstNode])
	}
	return append(flags, fmt.Sprintf("--cluster-peers=n1=%s,n2=%s,n3=%s", addrs["n1"], addrs["n2"], addrs["n3"]))
}

// stopServers stops the servers gracefully. After a failure, it kills them and adds their logs to the error.
func (r *stepRun) stopServers(failure error) error {
	var stopping errgroup.Group
	for _, p := range r.servers {
		switch {
		case p == nil:
		case failure == nil:
			stopping.Go(func() error {
				_, err := p.Stop()
				return err
			})
		default:
			log, err := os.ReadFile(filepath.Join(p.Dir, "log"))
			failure = errors.Join(failure, err, p.Kill(), fmt.Errorf("the server log of %s ends with:\n%s", p.Name, log[max(0, len(log)-2048):]))
		}
	}
	return errors.Join(failure, stopping.Wait())
}

func (r *stepRun) checkServerMemory() error {
	for _, p := range r.servers {
		if err := r.recordMemory(p.PeakAnon()); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return nil
}

func (r *stepRun) recordMemory(bytes int64) error {
	r.result.PeakBytes = max(r.result.PeakBytes, bytes)
	if bytes > r.MemoryBytes {
		return ErrMemoryLimit
	}
	return nil
}

// runCommand runs the command of a step on the corrupt copy.
func (r *stepRun) runCommand(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var output bytes.Buffer
	args := append(slices.Clone(r.step.command), r.dataDir(corruptCopy))
	if i := slices.Index(args, corruptBlockArg); i >= 0 {
		args[i] = r.corruptBlock
	}
	cmd := exec.CommandContext(ctx, r.Binary, args...)
	cmd.Env = append(os.Environ(), r.environment()...)
	cmd.Stdout = &output
	cmd.Stderr = &output
	if err := cmd.Start(); err != nil {
		return err
	}
	var watcher errgroup.Group
	watcher.Go(func() error {
		defer cancel()
		return repeat(ctx, 10*time.Millisecond, func() error {
			used, _ := peers.Anon(cmd.Process.Pid) // fails when the command has exited
			return r.recordMemory(used)
		})
	})
	err := cmd.Wait()
	cancel()
	if err := errors.Join(watcher.Wait(), err); err != nil {
		return fmt.Errorf("%w\n%s", err, &output)
	}
	return nil
}
