package mempool

const (
	// baseBytes is the minimum of usage.other: the runtime, WAL buffers and idle connections.
	baseBytes = 16 << 20
	// tailBytes is the typical size of the newest samples of a series, which head-bytes does not include.
	tailBytes = 96
)

// realReadBytes returns the expected memory of reads that have reserved n bytes. They use 0.75 to 1.5 times as much.
func realReadBytes(n int64) int64 { return n + n/4 }

// reservableBytes is the inverse of realReadBytes.
func reservableBytes(n int64) int64 { return n / 5 * 4 }

// Sizes are the parameters of a pool, in bytes.
type Sizes struct {
	Limit int64 // the Go memory limit
	Head  int64 // head-bytes
}

// capacity is the memory for all consumers.
func (s Sizes) capacity() int64 { return s.Limit - s.Limit/8 }

// ReadFloor is the memory that reads can always reserve.
func (s Sizes) ReadFloor() int64 { return min(46<<20+s.Limit/32, s.Limit/4) }

func (s Sizes) writeFloor() int64 { return min(s.Limit/32, 32<<20) }

func (s Sizes) cacheFloor() int64 { return min(s.Limit/64, 16<<20) }

// seriesFloor is for series and their newest samples.
func (s Sizes) seriesFloor() int64 { return s.Limit / 8 }

// chunkBytes is set aside for compressed samples.
func (s Sizes) chunkBytes() int64 { return min(s.Head, s.Limit/16) }

// jobFloor is the minimum that is set aside for jobs. It is enough for a flush with the default number of shards.
func (s Sizes) jobFloor() int64 { return max(s.chunkBytes(), s.Limit/20) }

// MaxSeriesBytes returns the limit of series with large labels in a pool that contains nothing else.
func (s Sizes) MaxSeriesBytes() int64 { return s.divide(usage{}).series }

// SeriesUsage is the memory of the series in the head.
type SeriesUsage struct {
	Count           int64 // of active series
	Series, Samples int64 // bytes; Series is for labels and indexes
	LargestFlush    int64 // bytes that a flush of the largest shard would use
}

// share is the memory of a Consumer, and the bounds of its limit.
type share struct{ used, floor, max int64 }

// usage is a measurement of all consumers, in bytes.
type usage struct {
	SeriesUsage
	state      []share // except for series
	other      int64   // not reported by any consumer
	writes     int64
	reads      int64 // reserved
	jobs       int64 // reserved
	recentJobs int64 // that the heap may still contain; see jobPeak
	caches     []share
	demand
}

func sumUsed(shares []share) (sum int64) {
	for _, s := range shares {
		sum += s.used
	}
	return sum
}

// held returns the memory that cannot be taken back.
func (u *usage) held() int64 {
	return u.Series + u.Samples + sumUsed(u.state) + max(u.other, baseBytes)
}

// limits are the limits of all consumers, in bytes.
type limits struct {
	reserved    int64 // left free by series; see Sizes.reserve
	series      int64
	samples     int64 // the newest of each series
	state       []int64
	reads       int64 // without writes in flight and jobs
	usableReads int64
	jobs        int64
	caches      []int64
}

// divide returns the limits for a usage.
func (s Sizes) divide(u usage) limits {
	forJobs := max(s.jobFloor(), u.LargestFlush)
	shared := s.capacity() - realReadBytes(s.ReadFloor()) - s.writeFloor() - s.cacheFloor() - forJobs
	free := shared - u.held()
	var l limits

	available := shared - s.chunkBytes()
	l.reserved = s.reserve(&u, available)
	forSeries := max(s.seriesFloor(), available-l.reserved)
	// New series are assumed to be as large as the current ones.
	tails := u.Count * tailBytes
	l.samples = max(forSeries/8, int64(float64(forSeries)*float64(tails)/float64(max(1, u.Series+tails))))
	l.series = forSeries - l.samples
	l.samples = max(l.samples, tails) // The limit can be below the usage, and active series must keep working.
	for _, c := range u.state {
		l.state = append(l.state, min(c.max, max(c.floor, c.used+free)))
	}

	l.reads = s.ReadFloor() + reservableBytes(max(0, free))
	free -= max(0, u.writes-s.writeFloor())
	l.jobs = forJobs + max(0, free)
	free -= max(0, u.jobs-forJobs)
	l.usableReads = s.ReadFloor() + reservableBytes(max(0, free))

	free -= realReadBytes(max(0, u.reads-s.ReadFloor()))
	l.caches = s.divideCaches(u.caches, max(0, free))
	return l
}

// divideCaches returns the limits of caches that may use extra bytes in addition to their floor. Each can grow into
// all unused memory. If they use too much, they shrink in proportion.
func (s Sizes) divideCaches(caches []share, extra int64) (limits []int64) {
	total, used := s.cacheFloor()+extra, sumUsed(caches)
	for _, c := range caches {
		limit := c.used + total - used
		if used > total {
			limit = int64(float64(c.used) * float64(total) / float64(used))
		}
		limits = append(limits, min(c.max, max(limit, s.cacheFloor()/int64(len(caches)))))
	}
	return limits
}
