import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionStatus, useAction } from './action'
import { exactProps } from './copy'
import { downloadCSV } from './csv'
import { full, plural, time } from './format'
import { PollStatus, useInstantQuery, type InstantQuery } from './polled'
import { keyOf, number, type Labels } from './result'
import { useServer } from './ruleview'
import { truncationWarning } from './server'

interface Sample { metric: Labels, value?: [number, string], histogram?: [number, { count: string, sum: string }] }

type Data = { resultType: 'vector' | 'matrix', result: Sample[] } | { resultType: 'scalar' | 'string', result: [number, string] }

const maxRows = 1000
const noLimit = 0

const valueOf = ({ value, histogram }: Sample): string => histogram ? `count ${histogram[1].count}, sum ${histogram[1].sum}` : value?.[1] ?? ''

/** Returns the order of two samples by a label, or by value if the name is empty. */
function compareBy(name: string, a: Sample, b: Sample): number {
  if (name !== '') return (a.metric[name] ?? '').localeCompare(b.metric[name] ?? '', 'en', { numeric: true })
  const [x = 0, y = 0] = [a, b].map(s => number(valueOf(s))).map(v => Number.isNaN(v) ? -Infinity : v)
  return x === y ? 0 : x - y
}

/** Returns the names of the labels of samples, starting with the metric name. */
const labelNames = (samples: Sample[]): string[] =>
  [...new Set(samples.flatMap(s => Object.keys(s.metric)))].sort((a, b) => Number(b === '__name__') - Number(a === '__name__') || a.localeCompare(b))

/** The result of an instant query with one row per series, in the order of the response until the user sorts it. */
export function InstantTable(request: InstantQuery): JSX.Element {
  const [order, sort] = useState<{ by: string, sign: number } | null>(null)
  const polled = useInstantQuery<Data>(request, order ? noLimit : maxRows + 1) // the first rows in an order can be any series
  const { data } = polled
  const all = !data ? [] : data.resultType === 'scalar' || data.resultType === 'string' ? [{ metric: {}, value: data.result }] : data.result as Sample[]
  const sorted = (samples: Sample[]): Sample[] => order ? samples.toSorted((a, b) => order.sign * compareBy(order.by, a, b)) : samples
  const rows = sorted(all).slice(0, maxRows)
  const names = labelNames(rows)
  const title = (name: string): string => name === '__name__' ? 'Metric' : name
  const heading = (by: string, text: string): JSX.Element => {
    const sign = order?.by === by ? order.sign : 0
    return <th key={by} scope="col" class={by === '' ? 'number' : ''} aria-sort={sign === 0 ? 'none' : sign > 0 ? 'ascending' : 'descending'}>
      <button onClick={() => sort({ by, sign: -sign || (by === '' ? -1 : 1) })}>{text}{sign === 0 ? '' : sign > 0 ? ' ↑' : ' ↓'}</button>
    </th>
  }
  const at = (rows[0]?.value ?? rows[0]?.histogram)?.[0]

  const server = useServer()
  const exporting = useAction()
  const download = async (t: number): Promise<void> => {
    // The table has only the first rows, but a file must be complete.
    const loadAll = async (): Promise<Sample[]> => ((await server.answer('query', { query: request.query, time: String(t) }, undefined, true)).data as { result: Sample[] }).result
    const samples = all.length > maxRows ? sorted(await loadAll()) : rows
    const columns = labelNames(samples)
    downloadCSV('Explore', [['Time', ...columns.map(title), 'Value'], ...samples.map(s =>
      [new Date(t * 1000), ...columns.map(n => s.metric[n] ?? null), s.value && data?.resultType !== 'string' ? number(s.value[1]) : valueOf(s)])])
  }

  const valueCell = (s: Sample): JSX.Element => {
    if (!s.value || data?.resultType === 'string') return <td>{valueOf(s)}</td>
    const v = number(s.value[1])
    return <td {...exactProps(v)}>{full(v)}</td>
  }
  // The caption replaces the warning about the limit.
  const warnings = [...polled.warnings, ...polled.infos].filter(w => w !== truncationWarning)
  return <>
    <PollStatus on={{ ...polled, warnings }} />
    <ActionStatus of={exporting} />
    {!data && polled.error === '' && <p class="note">Running…</p>}
    {data && at === undefined && <p class="note">Empty query result. Select Graph to look for data earlier in the time range.</p>}
    {at !== undefined && <div class="instant" tabIndex={0} role="region" aria-label="Query result"><table>
      <caption>{all.length > maxRows && 'First '}{plural(rows.length, 'series', 'series')} at {time(at)}{all.length > maxRows && '. Narrow the query to see the others.'} <ActionButton class="quiet" action={exporting} work={() => download(at)}>Download CSV</ActionButton></caption>
      <thead><tr>{names.map(n => heading(n, title(n)))}{heading('', 'Value')}</tr></thead>
      <tbody>{rows.map(s => <tr key={keyOf(s.metric)}>{names.map(n => <td key={n} class="word">{s.metric[n]}</td>)}{valueCell(s)}</tr>)}</tbody>
    </table></div>}
  </>
}
