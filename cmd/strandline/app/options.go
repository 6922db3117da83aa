package app

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/failpoint"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/wal/vfs"
)

// orNegative converts a setting in which 0 means "no limit" to an option in which a negative
// value does.
func orNegative[T int | int64 | time.Duration](v T) T {
	if v == 0 {
		return -1
	}
	return v
}

// coreOptions returns the options that several components share. The budget must exist.
func coreOptions(env *environment) wiring.Options {
	c := env.cfg
	return wiring.Options{
		Node: env.node, AwaitCreation: env.node.awaitCreation,
		Dir: c.Data, Version: env.version, Files: env.host.Files,
		Gatherer: env.host.Gatherer, ScrapeInterval: c.SelfScrapeInterval,
		Lookback: c.QueryLookbackDelta, QueryTimeout: c.QueryTimeout, QueryMaxSeries: c.QueryMaxSeries,
		ReplicaLabel: c.ReplicaLabel, BodyBytes: env.memory().bodies, ExternalLabels: env.externalLabels,
		InfluxBucketLabel: c.InfluxBucketLabel, InfluxValueSuffix: c.InfluxValueSuffix,
		OutageTolerance: c.AlertOutageTolerance, GracePeriod: c.AlertGracePeriod, RepairWindow: c.RuleRepairWindow,
		Log: env.log, Registry: env.reg, Budget: env.budget, Jobs: env.jobs,
	}
}

func engineOptions(env *environment) *engine.Options {
	c, memory := env.cfg, env.memory()
	policy := admin.RetentionSettings(c.RetentionSettings())
	o := &engine.Options{
		Shards: c.Shards, Retention: policy.Retention, RetentionRules: policy.Rules, RetentionBytes: policy.Bytes,
		WarmAfter: c.WarmAfter, ColdAfter: c.ColdAfter, WarmDir: c.WarmDir, ColdDir: c.ColdDir, BackupDir: c.BackupDir, NodeName: c.ClusterNode,
		FlushInterval: c.FlushInterval, HeadBytes: memory.head, MemoryShort: env.pool.Short, MaxSeries: orNegative(memory.maxSeries), SeriesBytes: memory.series,
		SeriesLimits: seriesLimits(c, c.TenantLabel), IdleAfter: c.SeriesIdleAfter, IndexCacheBytes: memory.indexCache,
		ScrubRate: c.ScrubRate, BackupRate: c.BackupRate, MaxFuture: c.MaxFuture, MinFreeBytes: orNegative(c.MinFreeBytes),
		RetentionDiskPercent: c.RetentionDiskPercent,
		MaxLevel:             c.MaxFeatureLevel,
		MaxOpenFiles:         blockFilesWithin(maxOpenFiles()),
		LongRunning:          !env.host.embedded,
	}
	if c.AdaptsMinFreeBytes() {
		o.MinFreeBytes = 0
	}
	if o.Failpoint = failpoint.FromEnv(); o.Failpoint != nil {
		o.SegmentBytes = 128 << 10 // so that WAL segments rotate sooner
		o.Clock = failpoint.Clock()
	}
	return o
}

// blockFilesWithin returns how many of the process's file descriptors blocks may use. Client
// connections get half, and an eighth remains for the WAL, peers and backups. If the limit is
// unknown (0), the result selects the engine's default.
func blockFilesWithin(files uint64) int { return int(min(files, 1<<20) * 3 / 8) }

func seriesLimits(c *config.Config, tenantLabel string) engine.SeriesLimits {
	limits := engine.SeriesLimits{PerMetric: c.MaxSeriesPerMetric}
	for _, l := range c.SeriesLimits {
		limits.Selectors = append(limits.Selectors, engine.SelectorLimit{Matchers: l.Matchers, Series: l.Series})
	}
	for _, l := range c.TenantLimits {
		if tenantLabel == "" { // A new tenant-label requires a restart.
			break
		}
		if l.Tenant == quota.AnyTenant {
			limits.PerValue.Label = tenantLabel
			limits.PerValue.Series = l.Series
			limits.PerValue.Setting = "tenant-limits"
		} else if l.Series > 0 {
			limits.PerValue.Except = append(limits.PerValue.Except, l.Tenant)
			tenant := labels.MustNewMatcher(labels.MatchEqual, tenantLabel, l.Tenant)
			limits.Selectors = append(limits.Selectors, engine.SelectorLimit{Matchers: []*labels.Matcher{tenant}, Series: l.Series, Setting: "tenant-limits"})
		}
	}
	return limits
}

// clusterTLS returns the network of a node that has a certificate.
func clusterTLS(c *config.Config, inner rpc.Network, watch *certificateWatch) (rpc.Network, error) {
	keyPair := vfs.NewKeyPairLoader(c.ClusterTLSCert, c.ClusterTLSKey, watch.log)
	cas := vfs.NewBundleLoader(c.ClusterTLSCA, watch.log)
	network, err := rpc.MutualTLSFrom(inner, keyPair, cas)
	if err != nil {
		return nil, err
	}
	watch.addChain(c.ClusterTLSCert, keyPair.Current)
	watch.addCAs(c.ClusterTLSCA, cas)
	return network, nil
}

// clusterOptions returns the cluster options, or all errors in the cluster settings. network may be nil.
func clusterOptions(c *config.Config, network rpc.Network, watch *certificateWatch) (*cluster.Options, error) {
	o := &cluster.Options{Name: c.ClusterNode, Listen: c.ClusterListen, Advertise: c.ClusterAdvertise, Join: c.ClusterJoin,
		Without: c.ClusterWithout, Founding: c.ClusterFounding, Isolated: c.Isolated, AutoShards: c.ShardsAuto, ExpectedNodes: c.ClusterExpectedNodes,
		Zone: c.ClusterZone, Weight: c.ClusterWeight, HealAfter: c.ClusterHealAfter, HealRate: c.ClusterHealRate, AutoAdd: c.ClusterAutoAdd,
		Network: network, Dir: c.Data, Heartbeat: c.ClusterHeartbeat, CommitTimeout: c.ClusterCommitTimeout, FetchRate: c.ClusterFetchRate}
	var err error
	if c.ClusterPeers != "" {
		if o.Peers, err = cluster.ParsePeers(c.ClusterPeers); err != nil {
			return nil, err
		}
	}
	if o.Peers[o.Name] != "" { // with both settings, the listed nodes bootstrap and the others join
		o.Join = ""
	} else if o.Join != "" {
		o.Peers, o.Without = nil, nil
	}
	if o.Listen == "" {
		o.Listen = o.Peers[o.Name]
	}
	o.EnsureDefaults()
	owned, err := cluster.OwnsFolder(vfs.OS{}, c.Data)
	if err == nil && !owned {
		err = o.MayForm()
	}
	if err := errors.Join(o.Validate(), err); err != nil {
		return nil, err
	}
	switch {
	case c.ClusterTLSCert != "":
		o.Network, err = clusterTLS(c, o.Network, watch)
	case !c.ClusterInsecure && !loopback(o.Listen):
		// The setting insecure does not count: a TLS proxy requires it, but does not protect the cluster port.
		err = fmt.Errorf("cluster-listen %s: %w", o.Listen, errOpenCluster)
	}
	return o, err
}

func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}
