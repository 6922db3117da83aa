package budget

import "time"

// JobKind is a kind of work that runs in the background or at the request of an administrator.
// engine/DESIGN.md describes what bounds the memory of each kind.
type JobKind uint8

// The kinds of jobs. Their numbers are not stored or sent, and can change.
const (
	JobFlush             JobKind = iota // writes the head of a shard to blocks
	JobCompaction                       // merges blocks, or moves them to the next tier
	JobDeduplication                    // merges the series of HA pairs
	JobDownsampling                     // replaces samples with summaries
	JobRetention                        // rewrites a block without the series that a retention rule has expired
	JobDeleteScan                       // counts the deleted samples in blocks
	JobPurge                            // rewrites a block without its deleted samples
	JobRollup                           // builds the rollup file of a block
	JobSplit                            // divides a shard
	JobTierUpload                       // uploads a sealed window to the object-store tier
	JobTierVerification                 // compares a sealed window with the upload of another replica
	JobTierDownload                     // replaces local blocks with the index of a tier object, or with its copy
	JobScrub                            // verifies the checksums of blocks
	JobRepair                           // inspects or replaces a corrupt block
	JobSnapshotInstall                  // copies a shard from another replica
	JobHash                             // hashes a whole shard, to verify a move or on request
	JobReplicaComparison                // hashes a time range for the periodic comparison of replicas
	JobBackup                           // writes a local backup
	JobContinuousBackup                 // uploads log entries, or the blocks of a shard, to the backup in the object store
	JobBackupAudit                      // compares that backup with the contents of the bucket
	JobBucketGC                         // deletes unreferenced objects
	JobDelete                           // commits a delete, or counts its samples in a dry run
	JobUsage                            // measures the disk usage of series
	JobMetadataExpiry                   // removes the metadata of metrics that have no series
	JobRetentionPreview                 // counts the samples that retention settings remove
	jobKinds
)

// lane is a group of job kinds that run one at a time.
type lane uint8

const (
	// noLane is for jobs that can wait for other jobs or for another node, and therefore must not hold a slot.
	// Their callers limit how many of them run.
	noLane lane = iota
	rewriteLane
	sealLane // can wait for the object store
	hashLane
	lanes
)

// jobTraits determine how the jobs of one kind run.
type jobTraits struct {
	name string
	lane lane
	// reads marks a job that selects series like a query. It is charged to JobOptions.Reads, so a
	// reservation can fail. Other jobs have a bounded working set, and their reservations always succeed.
	reads bool
	// blocksWrites marks a job during which its shard cannot apply writes. Jobs.Pause does not stop it.
	blocksWrites bool
	// stateless marks a job that makes no durable progress, and therefore repeats its runs after every start.
	stateless  bool
	crashLimit int           // default: usualCrashLimit
	logAfter   time.Duration // default: longJob
}

func (k JobKind) traits() jobTraits {
	return [jobKinds]jobTraits{
		JobFlush:             {name: "flush", crashLimit: neverPostponed}, // or the head and the WAL would grow
		JobCompaction:        {name: "compaction", lane: rewriteLane},
		JobDeduplication:     {name: "deduplication", lane: rewriteLane},
		JobDownsampling:      {name: "downsampling", lane: rewriteLane},
		JobRetention:         {name: "retention", lane: rewriteLane},
		JobDeleteScan:        {name: "delete_scan", lane: rewriteLane},
		JobPurge:             {name: "purge", lane: rewriteLane},
		JobRollup:            {name: "rollup", lane: rewriteLane},
		JobSplit:             {name: "split", blocksWrites: true, crashLimit: neverPostponed}, // applies a log entry
		JobTierUpload:        {name: "tier_upload", lane: sealLane},
		JobTierVerification:  {name: "tier_verification", lane: sealLane},
		JobTierDownload:      {name: "tier_download"},
		JobScrub:             {name: "scrub", crashLimit: highCrashLimit, logAfter: 30 * time.Minute},
		JobRepair:            {name: "repair", crashLimit: highCrashLimit},
		JobSnapshotInstall:   {name: "snapshot_install", crashLimit: highCrashLimit},
		JobHash:              {name: "hash", lane: hashLane},
		JobReplicaComparison: {name: "replica_comparison", lane: hashLane, stateless: true},
		JobBackup:            {name: "backup"},
		JobContinuousBackup:  {name: "continuous_backup", crashLimit: highCrashLimit},
		JobBackupAudit:       {name: "backup_audit"},
		JobBucketGC:          {name: "bucket_gc"},
		JobDelete:            {name: "delete", reads: true, stateless: true},
		JobUsage:             {name: "usage", reads: true, stateless: true},
		JobMetadataExpiry:    {name: "metadata_expiry", reads: true, stateless: true},
		JobRetentionPreview:  {name: "retention_preview", reads: true, stateless: true},
	}[k]
}

// String returns the name of the kind in metrics, in the API and in the server log.
func (k JobKind) String() string { return k.traits().name }

// JobKinds returns all kinds of jobs.
func JobKinds() []JobKind {
	all := make([]JobKind, jobKinds)
	for i := range all {
		all[i] = JobKind(i)
	}
	return all
}
