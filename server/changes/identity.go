package changes

import (
	"bytes"

	"github.com/cespare/xxhash/v2"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

// rangeLabel is the equivalent of le in the histograms of VictoriaMetrics.
const rangeLabel = "vmrange"

// identity is what the labels of a series imply. The storage owns the slices.
type identity struct {
	key, name []byte // see model.AppendKey
	// peers is a hash of the labels that the series has in common with its replicas and its replacements.
	peers uint64
	// pod identifies the pod as the job of the series sees it, because each job notices the end of a pod at
	// another time. It is 0 if the series does not belong to a pod.
	pod uint64
	// workload is a hash of the workload or, if the series does not belong to a pod, of its job.
	workload uint64
	// source is the workload or, if the series does not belong to a pod, a hash of its job and its instance.
	source uint64
	// job is a hash of the job, and target one of the job and the instance. Both are 0 without these labels.
	job, target uint64

	isBucket, isQuantile bool
	hasOutcome           bool // see isOutcomeLabel
	// isOrderedByName reports whether the metric name is the first label. Names in upper case sort before it.
	isOrderedByName bool
}

// identifier identifies series. Consecutive series share most of their labels, so it caches the latest label at each
// position. The zero value is ready to use.
type identifier struct {
	latest []parsedLabel
}

// parsedLabel is what a label implies, regardless of its series.
type parsedLabel struct {
	encoded []byte // as in a key
	role    labelRole
	value   uint64 // hash
	// stable is a hash of the value without its generated parts, and peers one of that and the name.
	stable, peers uint64
}

type labelRole uint8

const (
	roleOther labelRole = iota
	roleName
	roleBucket
	roleQuantile
	roleJob
	roleNamespace
	roleInstance
	rolePod
	rolePlacement
	roleVersion
	roleOutcome
)

func (x *identifier) identify(key []byte) identity {
	id := identity{key: key, name: model.KeyValue(key, commonmodel.MetricNameLabel)}
	isInfo := bytes.HasSuffix(id.name, []byte("_info")) // A new version is reported once, by the metric that describes it.
	var pod, workload, namespace, job, instance uint64
	for i, rest := 0, key; ; i++ {
		label := x.labelAt(i, rest)
		if label == nil {
			break
		}
		rest = rest[len(label.encoded):]
		switch label.role {
		case roleName:
			id.isOrderedByName = i == 0
		case roleBucket:
			id.isBucket = bytes.HasSuffix(id.name, []byte("_bucket"))
		case roleQuantile:
			id.isQuantile = true
		case roleOutcome:
			id.hasOutcome = true
		case roleJob:
			job = label.value
		case roleNamespace:
			namespace = label.value
		case roleInstance:
			instance = label.value
		case rolePod:
			pod = label.value
			workload = label.stable
		}
		differsAmongPeers := label.role == roleInstance || label.role == rolePlacement || label.role == roleVersion && !isInfo
		if !differsAmongPeers {
			id.peers = combine(id.peers, label.peers)
		}
	}

	id.job = job
	id.target = combine(job, instance)
	id.workload = job
	id.source = id.target
	if pod != 0 {
		id.pod = combine(combine(pod, namespace), job)
		id.workload = workload
		id.source = workload
	}
	return id
}

// labelAt returns the label at the start of rest, which is at position i of its key, or nil at the end of the key.
func (x *identifier) labelAt(i int, rest []byte) *parsedLabel {
	if i < len(x.latest) && bytes.HasPrefix(rest, x.latest[i].encoded) {
		return &x.latest[i]
	}
	name, value, next, ok := model.NextKeyLabel(rest)
	if !ok {
		return nil
	}
	if i == len(x.latest) {
		x.latest = append(x.latest, parsedLabel{})
	}
	label := &x.latest[i]
	label.encoded = append(label.encoded[:0], rest[:len(rest)-len(next)]...)
	label.role = roleOf(name)
	stable := value
	switch label.role {
	case rolePlacement:
		return label // Its hashes are not used.
	case rolePod:
		stable = workloadOf(value)
	case roleOutcome, roleInstance:
	default:
		stable = stablePrefix(value)
	}
	label.value = xxhash.Sum64(value)
	label.stable = label.value
	if len(stable) < len(value) {
		label.stable = xxhash.Sum64(stable)
	}
	label.peers = xxhash.Sum64(name) * (label.stable | 1)
	return label
}

// combine returns a hash of two hashes.
func combine(a, b uint64) uint64 { return 31*a + b }

func roleOf(name []byte) labelRole {
	switch string(name) {
	case commonmodel.MetricNameLabel:
		return roleName
	case commonmodel.BucketLabel, rangeLabel:
		return roleBucket
	case commonmodel.QuantileLabel:
		return roleQuantile
	case commonmodel.JobLabel:
		return roleJob
	case commonmodel.InstanceLabel:
		return roleInstance
	case "namespace":
		return roleNamespace
	}
	switch {
	case isPodLabel(name):
		return rolePod
	case isPlacementLabel(name):
		return rolePlacement
	case isVersionLabel(name):
		return roleVersion
	case isOutcomeLabel(name):
		return roleOutcome
	default:
		return roleOther
	}
}

// isOutcomeLabel reports whether a label describes the result of an operation. Its values can look generated, such as
// ORA-12516, but each has its own meaning.
func isOutcomeLabel(name []byte) bool {
	for word := range bytes.FieldsFuncSeq(name, func(r rune) bool { return r == '_' || r == '.' }) {
		switch string(word) {
		case "code", "status", "statuscode", "statusCode", "reason", "error", "err", "errno", "errorcode", "errorCode",
			"exception", "result", "outcome", "sqlstate", "rcode":
			return true
		}
	}
	return false
}

func isPodLabel(name []byte) bool {
	switch string(name) {
	case "pod", "pod_name", "exported_pod", "kubernetes_pod_name", "k8s_pod_name", "k8s.pod.name":
		return true
	}
	return false
}

// isPlacementLabel reports whether a label identifies a replica, or where it runs.
func isPlacementLabel(name []byte) bool {
	switch string(name) {
	case "id", "uid", "pid", "container_id", "ip", "pod_ip", "host_ip",
		"node", "nodename", "node_name", "kubernetes_node", "kubernetes_io_hostname", "k8s_node_name", "k8s.node.name",
		"host", "hostname", "host_name", "host.name", "zone", "availability_zone", "topology_kubernetes_io_zone",
		"service_instance_id", "service.instance.id", "pod_template_hash", "controller_revision_hash":
		return true
	}
	return false
}

func isVersionLabel(name []byte) bool {
	switch string(name) {
	case "image", "image_id", "image_spec", "version", "revision", "app_kubernetes_io_version", "service_version", "service.version":
		return true
	}
	return false
}

// workloadOf returns the name of a pod without its ordinal or its generated suffixes.
func workloadOf(pod []byte) []byte {
	if i := bytes.LastIndexByte(pod, '-'); i > 0 {
		pod = pod[:i]
	}
	return bytes.TrimSuffix(stablePrefix(pod), []byte("-"))
}

// stablePrefix returns a label value up to the first word that looks generated, such as a hash, a UUID or a timestamp.
// Such a word has a digit and at least 5 characters, or begins with 8 consonants.
func stablePrefix(value []byte) []byte {
	const vowels = 1 | 1<<('e'-'a') | 1<<('i'-'a') | 1<<('o'-'a') | 1<<('u'-'a') // a bit for each, as in letters
	start := 0
	hasDigit := false
	letters := uint32(0) // a bit for each letter in the word
	for i, c := range value {
		if letter := (c | 0x20) - 'a'; letter < 26 {
			letters |= 1 << letter
		} else if c-'0' < 10 {
			hasDigit = true
		} else {
			start = i + 1
			hasDigit = false
			letters = 0
		}
		if length := i + 1 - start; hasDigit && length >= 5 || length >= 8 && letters&vowels == 0 {
			return value[:start]
		}
	}
	return value
}
