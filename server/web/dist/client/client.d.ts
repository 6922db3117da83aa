/** The server to connect to. */
export interface ClientOptions {
    /** The URL of the server, including any path prefix. It can be relative to the page. */
    url: string | URL;
    /** A token with the `read` role, or a function that returns one. The function is called before each connection attempt and request. */
    token?: string | (() => string | Promise<string>) | undefined;
    /** The team to read as, if the credentials have several. */
    team?: string | undefined;
}
/** The time range of a subscription. A duration is a string such as `'15m'`, or a number of seconds. */
export interface SubscribeOptions {
    /** The length of the time range, which ends at the newest step. */
    window: string | number;
    /** The interval between points. The default is a round step of at least one second that gives up to 600 points. */
    step?: string | number | undefined;
}
/**
 * The status of a subscription.
 *
 * - `loading`: The client is loading the history, or the newest step is overdue.
 * - `live`: New steps arrive, over the WebSocket or by polling.
 * - `reconnecting`: The server is unreachable or unavailable.
 * - `unauthorized`: The token is missing, invalid or expired.
 * - `forbidden`: The credentials lack the `read` role or the team.
 * - `origin-not-allowed`: The origin of the page is not in `live-client-origins`.
 * - `error`: The query is invalid, has failed or exceeds a limit.
 */
export type Status = 'loading' | 'live' | 'reconnecting' | 'unauthorized' | 'forbidden' | 'origin-not-allowed' | 'error';
/** A series that has a value in the time range. */
export interface Series {
    /** The labels in PromQL notation, such as `up{job="node"}`. It is unique within a snapshot. */
    name: string;
    labels: Readonly<Record<string, string>>;
    /** The value at each of the snapshot's times, or null if there is none. */
    values: (number | null)[];
}
/** The state of a subscription. The client never modifies a snapshot after delivering it. */
export interface Snapshot {
    status: Status;
    /** The reason for a status other than `loading` and `live`. */
    error: string | null;
    /** Whether new steps are polled every few seconds instead of pushed, for example because a proxy blocks the WebSocket. It is always set. */
    polling?: boolean;
    /** PromQL warnings, and notices about steps that are missing or may be outdated. */
    warnings: string[];
    /** Unix timestamps in seconds, oldest first and one step apart. */
    times: number[];
    /** Sorted by name. The last data is kept if the connection or the query fails. */
    series: Series[];
}
/** Runs live queries over one shared connection, which is open only while there are subscriptions. */
export interface Client {
    /**
     * Calls `listener` with a new snapshot whenever the result or the status of a PromQL expression changes, and returns a
     * function that ends the subscription. It throws a RangeError if the options are invalid.
     */
    subscribe: (query: string, options: SubscribeOptions, listener: (snapshot: Snapshot) => void) => () => void;
}
/** Returns a client for a server. It has no effects until the first subscription. */
export declare function createClient({ url, token, team }: ClientOptions): Client;
