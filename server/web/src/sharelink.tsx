import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { base } from './address'
import { serverNow } from './clock'
import { useSession } from './session'
import { pausedAt, type Span } from './span'

interface Props {
  label: string
  span: Span
  staleSince: () => number // returns 0 while the data is current
  addressWith: (span: Span | null) => string // returns the address of the view, with another time range unless it is null
}

/** Returns the URL of an address for someone else. It names the user's team, because each team sees different series. */
export function useSharedURL(address: string): URL {
  const { who, team } = useSession()
  const url = new URL(location.origin + base + address)
  if (who?.teams || team !== '') url.searchParams.set('team', team)
  return url
}

/** Shows the link to a view, and copies it. The user can fix the time range of a live view. */
export function ShareLink({ label, span, staleSince, addressWith }: Props): JSX.Element {
  const [end, setEnd] = useState<number | null>(null)
  const [copied, setCopied] = useState({ url: '', text: '' })
  const field = useRef<HTMLInputElement>(null)
  const url = useSharedURL(addressWith(end === null ? null : pausedAt(span, end))).href

  const lock = (on: boolean): void => setEnd(on ? Math.floor(staleSince() || serverNow()) : null)
  const copy = async (): Promise<void> => {
    field.current?.select()
    try {
      await navigator.clipboard.writeText(url)
      setCopied({ url, text: 'Copied' })
    } catch { // the clipboard requires HTTPS
      setCopied({ url, text: 'Press Ctrl-C to copy' })
    }
  }

  return <div class="share-link">
    <input ref={field} readOnly aria-label={label} size={32} value={url} onFocus={e => e.currentTarget.select()} />
    {span.end === null && <label class="check"><input type="checkbox" checked={end !== null} onChange={e => lock(e.currentTarget.checked)} /> Lock time range</label>}
    <button onClick={() => void copy()}>{copied.url === url ? copied.text : 'Copy link'}</button>
  </div>
}
