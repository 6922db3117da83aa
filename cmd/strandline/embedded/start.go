package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/dash"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/defaults"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/live"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// clusterIdentityFile exists in the data directory of a cluster node. Package cluster, which defines it, is too large to import.
const clusterIdentityFile = "CLUSTER"

// start runs the steps of package wiring. If it fails, nothing is left running.
func (db *DB) start(dir string, o *Options) error {
	dir, err := resolveDirectory(dir)
	if err != nil {
		return err
	}
	groups, objectives, err := loadRules(o)
	if err != nil {
		return err
	}

	db.log = slog.New(server.LogHandler(o.Logger.Handler()))
	external, _ := o.externalURL() // It is validated.
	ruleFeature := &wiring.Rules{Settings: wiring.RuleSettings{ExternalURL: external, StateBytes: memoryShare() / 2}}
	db.core = wiring.New(coreOptions(dir, o, db.log, db.features(ruleFeature)))
	if err := db.core.NewServer(&server.Options{ExternalURL: external, MaxBody: maxBodyBytes}); err != nil {
		return err
	}

	starting := db.core.StartEngine(&engine.Options{
		Retention: o.Retention, RetentionBytes: o.MaxBytes,
		Shards: shards, SegmentBytes: segmentBytes, MaxOpenFiles: maxOpenFiles, ScrubRate: defaults.ScrubRate,
		MaxSeries: maxSeries, SeriesBytes: memoryShare(), HeadBytes: headBytes, IndexCacheBytes: cacheBytes,
		OnFailure: func(err error) { db.failed <- err },
	})
	storage, err := starting.Wait()
	if err != nil {
		return err
	}
	if err := db.core.StartIngest(starting, &ingest.Options{MaxBodyBytes: maxBodyBytes}); err != nil {
		return errors.Join(err, storage.Close())
	}

	if o.OnAlert != nil {
		db.notifier = startNotifier(o.OnAlert, db.log)
		ruleFeature.Settings.Notifier = db.notifier
	}
	if err := db.startFeatures(starting, storage); err != nil {
		defer db.notifier.close()
		return errors.Join(err, db.core.ShutdownServer(), db.core.Close())
	}

	// A full disk must not keep the program from starting.
	if err := wiring.SaveFiles(context.Background(), storage, o.Files); err != nil {
		db.log.Warn("failed to save a copy of Options.Files; the strandline binary would not run their current rules and SLOs", "err", err)
	}

	db.core.Rules.Catalog.SetDefaults(db.core.Query.Parser(), rules.Defaults{Interval: defaults.RuleInterval})
	db.core.Rules.Catalog.SetConfigured(groups)
	db.core.SLO.Set(objectives)
	db.query = db.core.Query.Unrestricted()
	db.writeBuffers.New = func() *writeBuffers { return &writeBuffers{} }
	db.timestamps = &timestamper{now: time.Now, storage: storage.Reader()}
	db.core.ServeInProcess()
	return nil
}

// startFeatures passes the storage to the Core, even if it fails.
func (db *DB) startFeatures(starting *engine.Starting, storage *engine.DB) error {
	err := db.core.StartQueries(wiring.LocalData(storage), &query.Options{SubqueryStep: defaults.RuleInterval, CacheBytes: cacheBytes})
	if err != nil {
		return err
	}
	db.core.Ingest.SetRelabeling(nil, cacheBytes)
	if err := db.core.MountWrites(starting); err != nil {
		return err
	}
	if err := db.core.Start(); err != nil {
		return err
	}
	db.core.Reload()
	return db.core.Mount()
}

// resolveDirectory returns the absolute path of a data directory, so that a later os.Chdir has no effect.
func resolveDirectory(dir string) (string, error) {
	if dir == "" {
		return "", errors.New("the path of the data directory is empty")
	}
	if _, err := os.Stat(filepath.Join(dir, clusterIdentityFile)); err == nil {
		return "", fmt.Errorf("data directory %s: %w", dir, errClusterDirectory)
	}
	return filepath.Abs(dir)
}

func coreOptions(dir string, o *Options, log *slog.Logger, features []wiring.Feature) wiring.Options {
	reads := budget.New(budget.Options{Bytes: memoryShare(), Logger: log})
	return wiring.Options{
		Node: topology.Standalone{}, Features: features,
		Dir: dir, Version: version(), Files: o.Files, Gatherer: o.Gatherer, ScrapeInterval: o.GatherInterval,
		Lookback: defaults.Lookback, QueryTimeout: defaults.QueryTimeout, ReplicaLabel: defaults.ReplicaLabel, BodyBytes: bodyBytes,
		ExternalLabels:  labels.EmptyLabels,
		OutageTolerance: defaults.OutageTolerance, GracePeriod: defaults.GracePeriod, RepairWindow: defaults.RepairWindow,
		Log: log, Registry: prometheus.NewRegistry(),
		Budget: reads, Jobs: budget.NewJobs(budget.JobOptions{Reads: reads, Logger: log}),
	}
}

// features lists the features of a DB; see wiring.Options.Features for their order.
func (db *DB) features(rules *wiring.Rules) []wiring.Feature {
	return []wiring.Feature{
		wiring.Sessions{},
		wiring.SelfScrape{},
		&wiring.PushGroups{},
		wiring.FirstTenant{},
		&wiring.StorageProblems{},
		&wiring.API{Options: api.Options{Flags: db.flags}},
		&wiring.Waste{},
		&wiring.Values{Options: dash.Options{CacheBytes: cacheBytes}},
		&wiring.Changes{},
		&wiring.Dashboards{Options: dashboards.Options{OmitServerDashboards: true}},
		rules,
		&wiring.Senders{},
		&wiring.SLO{},
		&wiring.Silences{},
		&wiring.Live{ServerOptions: live.Options{Compression: true}},
	}
}

// flags returns the response of /api/v1/status/flags. The web UI hides the features of the server if embedded is set.
func (db *DB) flags() map[string]string {
	retention := db.core.DB.Retention()
	return map[string]string{
		"embedded":             "true",
		"on-alert":             strconv.FormatBool(db.notifier != nil),
		"self-scrape-interval": "0s",
		"retention":            commonmodel.Duration(max(0, retention.Retention)).String(),
		"retention-bytes":      strconv.FormatInt(max(0, retention.Bytes), 10),
		"max-series":           strconv.Itoa(db.core.DB.MaxSeries()),
	}
}
