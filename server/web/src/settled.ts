import { useEffect, useState } from 'preact/hooks'

/** Returns a value once it has stopped changing, so that typing does not start an expensive query per key. */
export function useSettled<T>(value: T): T {
  const [settled, set] = useState(value)
  useEffect(() => {
    const timer = setTimeout(() => set(value), 300)
    return () => clearTimeout(timer)
  }, [value])
  return settled
}
