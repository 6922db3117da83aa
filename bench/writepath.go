package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// filteringRules are typical of cardinality control. They remove a label from some series of the fleet.
// No rule drops one of its series, so that all cases store the same number of samples.
const filteringRules = `write-relabel-configs:
- {source_labels: [__name__], regex: 'debug_.*|go_gc_.*', action: drop}
- {source_labels: [__name__], regex: '(apiserver|etcd)_.*_bucket', action: drop}
- {source_labels: [__name__, handler], regex: 'http_requests_total;/debug/.*', action: drop}
- {source_labels: [__name__, user_id], regex: 'http_.*;.+', action: drop}
- {source_labels: [mountpoint], regex: '/(run|snap)/.*', action: drop}
- {source_labels: [device], regex: 'veth[0-9a-f]+|loop\d+', action: drop}
- {source_labels: [instance], regex: '.+', action: keep}
- {regex: 'pod_template_hash|revision|team', action: labeldrop}
- {source_labels: [handler], regex: '/api/users/\d+', target_label: handler, replacement: /api/users/:id}
- {source_labels: [__name__], regex: 'queue_(.*)', target_label: __name__, replacement: 'app_queue_$1'}
`

// rewritingRules also add two labels to every series.
const rewritingRules = `write-relabel-configs:
- {source_labels: [__name__], regex: 'debug_.*|go_gc_.*', action: drop}
- {source_labels: [__name__, handler], regex: 'http_requests_total;/debug/.*', action: drop}
- {source_labels: [__name__], regex: '.+', action: keep}
- {source_labels: [mountpoint], regex: '/(run|snap)/.*', action: drop}
- {regex: 'pod_template_hash|revision|team', action: labeldrop}
- {source_labels: [instance], regex: '(.*):\d+', target_label: host}
- {target_label: site, replacement: fra1}
- {source_labels: [__name__], regex: 'queue_(.*)', target_label: __name__, replacement: 'app_queue_$1'}
- {source_labels: [method], target_label: method, action: lowercase}
- {regex: 'k8s_(.*)', action: labelmap}
`

// writeCase is one way to deliver the workload to a server.
type writeCase struct {
	name, rules string
	kafka       bool
	rate        float64 // samples per second; 0: as fast as possible
}

func writePathBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	fs := out.flags()
	servers.register(fs, "strandline")
	series := fs.Int("series", 50_000, "number of series")
	scrapes := fs.Int("scrapes", 180, "samples per series at full speed; the steady cases send a quarter of that")
	rounds := fs.Int("rounds", 3, "number of runs at full speed, of which the median is reported")
	rate := fs.Float64("rate", 100_000, "samples per second in the steady cases")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	out.begin("Relabeling and Kafka")
	out.printf("- Workload: %d series in remote write requests of 2,000 samples, over %d connections or partitions\n", *series, lanes)
	out.printf("\nCPU time is that of the server, in seconds per million samples, and includes the first sample of each series. No rule\n"+
		"drops a series of the workload. The filtering rules change some series, and the rewriting rules add two labels to all.\n"+
		"The broker is kfake, outside the server's process. At full speed, the server consumes a backlog, and each figure is the\n"+
		"median of %d runs. At the steady rate, records arrive one by one.\n", *rounds)
	out.table("Case", "Samples", "CPU", "Relative to HTTP")
	steady := fmt.Sprintf(", %.0f samples per second", *rate)
	return errors.Join(
		compareWrites(ctx, out, specs[0], dir, workload.FleetOptions{Series: *series, Scrapes: *scrapes}, *rounds,
			writeCase{name: "HTTP"}, writeCase{name: "HTTP, ten filtering rules", rules: filteringRules},
			writeCase{name: "HTTP, ten rewriting rules", rules: rewritingRules}, writeCase{name: "Kafka", kafka: true}),
		compareWrites(ctx, out, specs[0], dir, workload.FleetOptions{Series: *series, Scrapes: *scrapes / 4}, 1,
			writeCase{name: "HTTP" + steady, rate: *rate}, writeCase{name: "Kafka" + steady, kafka: true, rate: *rate}))
}

// compareWrites runs the cases in turn, and reports each relative to the first.
func compareWrites(ctx context.Context, out *report, s peers.Spec, dir string, fleet workload.FleetOptions, rounds int, cases ...writeCase) error {
	path := filepath.Join(dir, "bodies")
	info, err := workload.Fleet(path, fleet)
	if err != nil {
		return err
	}
	cpu := make([][]time.Duration, len(cases))
	for range rounds {
		for i, c := range cases {
			used, err := c.measure(ctx, s, filepath.Join(dir, "server"), path, info)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			cpu[i] = append(cpu[i], used)
		}
	}
	for i, c := range cases {
		slices.Sort(cpu[i])
		median := cpu[i][rounds/2]
		out.printf("| %s | %d | %.3f | %.2f |\n", c.name, info.Samples, median.Seconds()*1e6/float64(info.Samples), ratio(median, cpu[0][rounds/2]))
	}
	return nil
}

// measure returns the CPU time that a new server needs to store the workload.
func (c writeCase) measure(ctx context.Context, s peers.Spec, dir, path string, info workload.Info) (_ time.Duration, err error) {
	var topic *kafkaTopic
	if c.rules != "" {
		file := dir + ".yml"
		if err := os.WriteFile(file, []byte(c.rules), 0o600); err != nil {
			return 0, err
		}
		s = s.WithArgs("--config", file)
	}
	if c.kafka {
		if topic, err = newKafkaTopic(); err != nil {
			return 0, err
		}
		defer topic.close()
		s = s.WithArgs("--kafka-brokers", topic.broker.ListenAddrs()[0], "--kafka-topics", "metrics=remote-write", "--kafka-group", "strandline")
		if c.rate == 0 {
			if err := sendPaced(ctx, path, 0, topic.produce); err != nil {
				return 0, err
			}
		}
	}
	p, err := peers.Start(ctx, s, dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, p.Kill(), os.RemoveAll(dir)) }()
	switch {
	case !c.kafka:
		err = sendPaced(ctx, path, c.rate, remoteWriter(p.Base))
	case c.rate > 0:
		err = errors.Join(sendPaced(ctx, path, c.rate, topic.produce), topic.awaitCommitted(ctx, info.Bodies))
	default:
		err = topic.awaitCommitted(ctx, info.Bodies)
	}
	used, cpuErr := p.CPU()
	if err := errors.Join(err, cpuErr); err != nil {
		return 0, err
	}
	if c.rules != "" {
		info.Names = append(slices.Clone(info.Names), "app_queue_depth")
	}
	stored, err := visible(ctx, p, info)
	if err == nil && stored != info.Samples {
		err = fmt.Errorf("%d of %d samples are stored", stored, info.Samples)
	}
	return used, err
}

// sendPaced passes the bodies of a workload to send, at the given number of samples per second.
func sendPaced(ctx context.Context, path string, rate float64, send func(ctx context.Context, lane int, body []byte) error) error {
	f, err := workload.Open(path, lanes)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for lane := range lanes {
		g.Go(func() error {
			for i, b := range f.Lane(lane) {
				if rate > 0 {
					time.Sleep(time.Until(start.Add(time.Duration(float64((i*lanes+lane)*b.Samples) / rate * float64(time.Second)))))
				}
				body, err := f.Read(b, nil)
				if err == nil {
					err = send(ctx, lane, body)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	return errors.Join(g.Wait(), f.Close())
}

func remoteWriter(base string) func(context.Context, int, []byte) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: lanes}}
	return func(ctx context.Context, _ int, body []byte) error {
		status, err := load.Post(ctx, client, base, body)
		if err == nil && status != http.StatusNoContent {
			err = fmt.Errorf("remote write returned status %d", status)
		}
		return err
	}
}

// kafkaTopic is a broker with one topic, which has a partition per lane.
type kafkaTopic struct {
	broker   *kfake.Cluster
	producer *kgo.Client
}

func newKafkaTopic() (*kafkaTopic, error) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(lanes, "metrics"))
	if err != nil {
		return nil, err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("metrics"), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())) // The values are compressed.
	if err != nil {
		broker.Close()
		return nil, err
	}
	return &kafkaTopic{broker, producer}, nil
}

func (k *kafkaTopic) close() {
	k.producer.Close()
	k.broker.Close()
}

func (k *kafkaTopic) produce(ctx context.Context, lane int, body []byte) error {
	return k.producer.ProduceSync(ctx, &kgo.Record{Partition: int32(lane), Value: body}).FirstErr()
}

func (k *kafkaTopic) awaitCommitted(ctx context.Context, records int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		committed := 0
		if g := k.broker.GroupInfo("strandline"); g != nil {
			for _, c := range g.Commits["metrics"] {
				committed += int(c.Offset)
			}
		}
		if committed == records {
			return nil
		}
	}
	return fmt.Errorf("wait for committed offsets: %w", ctx.Err())
}
