package limiter

// Historical series, which imports create, have their own memory. Usage omits it, so that an import never causes the
// rejection of an active series. See shard.HistoryLimit.

const (
	// minHistoryBytes is more than the series of one import request use.
	minHistoryBytes = 16 << 20
	// historyDivisor is the fraction of SeriesBytes that historical series can always use.
	historyDivisor = 16
	// historyFreeDivisor is the fraction of the free memory for series that they can use if that is more.
	historyFreeDivisor = 3
	// unlimitedHistoryBytes applies if SeriesBytes is not set.
	unlimitedHistoryBytes = 512 << 20
)

// HistoryBytes returns a high estimate of the memory of the historical series.
func (l *Limiter) HistoryBytes() (bytes int64) {
	for _, s := range l.Shards.All() {
		bytes += s.History().Bytes
	}
	return bytes
}

// HistoryFull reports whether the historical series must be evicted and flushed before more are created.
func (l *Limiter) HistoryFull() bool {
	used := l.HistoryBytes()
	switch {
	case used < minHistoryBytes:
		return false
	case l.SeriesBytes.Load() <= 0:
		return used >= unlimitedHistoryBytes
	}
	return used >= max(l.SeriesBytes.Load()/historyDivisor, l.FreeBytes()/historyFreeDivisor)
}

// withoutHistory subtracts the historical series from the memory of all series. It subtracts only as much as HistoryFull
// and the requests in flight can explain, because a leader of an older version does not limit them.
func (l *Limiter) withoutHistory(bytes int64) int64 {
	exempt := min(l.HistoryBytes(), l.SeriesBytes.Load()/historyFreeDivisor+4*minHistoryBytes)
	return max(0, bytes-exempt)
}
