import type { JSX } from 'preact'
import { useState } from 'preact/hooks'

interface Props {
  label: string
  value: string | number | undefined
  set: (value: string) => void
  size?: number
  placeholder?: string
  list?: readonly string[] // what else may stand there
  type?: 'text' | 'number'
}

/** A field that applies its text on Enter or blur. */
export function Field({ label, value = '', set, size = 12, placeholder = '', list, type = 'text' }: Props): JSX.Element {
  const id = list ? `list-${label.replace(/\W/g, '')}` : undefined
  const [typed, setTyped] = useState<string | null>(null) // survives the renders that live data causes
  return <label><span class="what">{label}</span>
    <input type={type} step="any" {...type === 'number' ? { style: { width: `${size + 5}ch` } } : { size }} placeholder={placeholder} value={typed ?? value} autocomplete="off"
      onInput={e => setTyped(e.currentTarget.value)} onChange={e => {
        setTyped(null)
        set(e.currentTarget.value)
      }} {...id ? { list: id } : {}} />
    {list && <datalist id={id}>{list.map(x => <option key={x} value={x} />)}</datalist>}
  </label>
}

/** A choice of words; '' is what holds without one. */
export function Pick<T extends string>({ label, value, of, set, none }: { label: string, value: T | undefined, of: readonly T[], set: (value: T | '') => void, none?: string }): JSX.Element {
  return <label><span class="what">{label}</span>
    <select value={value ?? ''} onChange={e => set(e.currentTarget.value as T | '')}>
      {none !== undefined && <option value="">{none}</option>}
      {of.map(x => <option key={x} value={x}>{x}</option>)}
    </select>
  </label>
}

export function Check({ label, value = false, set }: { label: string, value: boolean | undefined, set: (value: boolean) => void }): JSX.Element {
  return <label class="check"><input type="checkbox" checked={value} onChange={e => set(e.currentTarget.checked)} /> {label}</label>
}
