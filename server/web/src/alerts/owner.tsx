import type { JSX } from 'preact'
import { useSession } from '../session'
import { ownerText, type Owner } from './stored'

/** Names the owner of a stored group or SLO, unless that is the user's team. */
export function OwnerBadge({ of }: { of: Owner }): JSX.Element | null {
  const text = ownerText(of, useSession())
  return text === '' ? null : <span class="badge owner">{text}</span>
}
