import { useEffect, useState } from 'preact/hooks'

/** Loads a part of the UI that is in a separate script. It returns neither field while the script is loading, or if load is null. */
export function useLazy<T>(load: (() => Promise<T>) | null): { loaded?: T, failed?: boolean } {
  const [state, set] = useState<{ load: unknown, loaded?: T, failed?: boolean }>({ load: null })
  useEffect(() => {
    let current = true
    load?.().then(loaded => current && set({ load, loaded }), () => current && set({ load, failed: true }))
    return () => { current = false }
  }, [load])
  return state.load === load ? state : {}
}
