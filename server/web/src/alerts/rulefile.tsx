import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { base } from '../address'
import { manualLink } from '../manual'

/** Shows a rule as YAML behind a disclosure, for users who manage their rules as files. */
export function RuleFile({ text, open }: { text: string, open: boolean }): JSX.Element {
  const code = useRef<HTMLPreElement>(null)
  const [copied, setCopied] = useState('')
  const copy = (): void => {
    if (code.current) getSelection()?.selectAllChildren(code.current)
    // The clipboard is unavailable without HTTPS. The selection can then be copied by keyboard.
    if (isSecureContext) navigator.clipboard.writeText(text).then(() => setCopied(text), () => undefined)
  }
  return <details open={open}>
    <summary>YAML</summary>
    <pre ref={code}>{text}</pre>
    <button type="button" onClick={copy}>{copied === text ? 'Copied' : isSecureContext ? 'Copy YAML' : 'Select YAML'}</button>{' '}
    <span class="note">To manage the rule as a file instead, put it in a file that the <code>rule-files</code> setting matches, and reload the server. <a href={base + manualLink('rules')}>Learn more</a></span>
  </details>
}
