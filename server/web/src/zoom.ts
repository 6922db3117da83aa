/** The parameters that specify the time range of a view. Explore reads those of its first query. */
const timeParameters = ['range', 'end', 'from', 'to', 'g0.range_input', 'g0.end_input', 'g0.moment_input']

const lengthOf = (url: URL): string => ['range', 'from', 'g0.range_input'].map(name => url.searchParams.get(name)).join()

const timeOf = (url: URL): string => new URLSearchParams(timeParameters.flatMap(name => url.searchParams.getAll(name).map(value => [name, value]))).toString()

/**
 * Returns the time ranges that preceded each zoom, after a navigation. They remain until the user selects another view or
 * another length of the time range, so that a zoom can be undone after other changes, such as a pause.
 */
export function zoomsAfter(zooms: string[], from: URL, to: URL, isZoom: boolean): string[] {
  if (from.pathname !== to.pathname) return []
  if (isZoom && timeOf(from) !== timeOf(to)) return [...zooms, timeOf(from)]
  return lengthOf(from) === lengthOf(to) ? zooms : []
}

/** Returns a URL with a time range from zoomsAfter. */
export function withTime(url: URL, time: string): URL {
  const next = new URL(url)
  for (const name of timeParameters) next.searchParams.delete(name)
  for (const [name, value] of new URLSearchParams(time)) next.searchParams.set(name, value)
  return next
}
