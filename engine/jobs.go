package engine

import "github.com/strandline-db/strandline/shard/model/budget"

// activeJobsName is the file of Options.PostponeCrashingJobs.
const activeJobsName = "jobs.active"

// Jobs returns the registry through which flushes, compactions and all other jobs run.
func (db *DB) Jobs() *budget.Jobs { return db.opts.Jobs }
