// A table that filters and sorts all rows, and renders one page of them.
import type { ComponentChildren, VNode } from "preact";
import type { KubeObject } from "../api/types";
import type { State } from "../model/state";
import { referenceTo, usePageState } from "../router";
import { Age, Badge, LoadErrors, ObjectLink, type Source } from "./basics";

const PAGE_ROWS = 50;
const MIN_ROWS_FOR_FILTER = 8;

export interface Column<T> {
  title: string;
  /** For sorting; a string also for filtering. */
  value(row: T): string | number | undefined;
  /** The value by default. */
  render?(row: T): ComponentChildren;
  /** text: wraps. number: aligned right. */
  style?: "text" | "number";
}

interface TableProps<T> {
  /** What the rows are, in the plural. */
  noun: string;
  /** In the order to show until the user sorts. */
  rows: T[];
  columns: (Column<T> | false)[];
  /** Keeps the focus on a row that moves. */
  rowKey?(row: T): string;
  sources?: Source[];
  /** What to do while there are no rows. */
  firstStep?: ComponentChildren;
}

function sorted<T>(rows: T[], column: Column<T>, direction: number): T[] {
  const collator = new Intl.Collator("en", { numeric: true });
  return rows
    .map((row) => ({ row, value: column.value(row) ?? "" }))
    .sort(
      ({ value: a }, { value: b }) =>
        direction *
        (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(String(a), String(b))),
    )
    .map(({ row }) => row);
}

function filtered<T>(rows: T[], columns: Column<T>[], filter: string): T[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return rows;
  return rows.filter((row) => {
    const text = columns
      .map((column) => column.value(row))
      .filter((value) => typeof value === "string")
      .join(" ")
      .toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

export function Table<T>({
  noun,
  rows,
  columns: optional,
  rowKey,
  sources = [],
  firstStep,
}: TableProps<T>): VNode {
  const [filter, setFilter] = usePageState(`${noun} filter`, "");
  const [order, setOrder] = usePageState(`${noun} order`, { title: "", direction: 1 });
  const [wantedPage, setPage] = usePageState(`${noun} page`, 0);
  const columns = optional.filter((column) => column !== false);
  const sortColumn = columns.find(({ title }) => title === order.title);
  const matching = filtered(rows, columns, filter);
  const lastPage = Math.max(0, Math.ceil(matching.length / PAGE_ROWS) - 1);
  const page = Math.min(wantedPage, lastPage);
  const first = page * PAGE_ROWS;
  const shown = (sortColumn ? sorted(matching, sortColumn, order.direction) : matching).slice(
    first,
    first + PAGE_ROWS,
  );
  const loading = sources.some((source) => source.loading);
  if (!rows.length && !loading && sources.some(({ error }) => error)) return <LoadErrors sources={sources} />;

  const toolbar = (
    <div class="controls toolbar">
      <input
        type="search"
        aria-label={`Filter ${noun}`}
        placeholder="Filter"
        value={filter}
        onInput={(event) => {
          setFilter(event.currentTarget.value);
          setPage(0);
        }}
      />
      <span class="muted total">
        {lastPage
          ? `${first + 1}–${first + shown.length} of ${matching.length}`
          : `${matching.length} of ${rows.length}`}
        {loading && "…"}
      </span>
      {lastPage > 0 && (
        <>
          <button type="button" aria-disabled={page === 0} onClick={() => setPage(Math.max(0, page - 1))}>
            Previous
          </button>
          <button
            type="button"
            aria-disabled={page === lastPage}
            onClick={() => setPage(Math.min(lastPage, page + 1))}
          >
            Next
          </button>
        </>
      )}
    </div>
  );
  const headers = columns.map(({ title, style }) => (
    <th
      key={title}
      scope="col"
      class={style}
      aria-sort={title !== order.title ? undefined : order.direction > 0 ? "ascending" : "descending"}
    >
      <button
        type="button"
        onClick={() => {
          setOrder({ title, direction: title === order.title ? -order.direction : 1 });
          setPage(0);
        }}
      >
        {title}
      </button>
    </th>
  ));
  return (
    <>
      <LoadErrors sources={sources} />
      <div class="card table" aria-busy={loading}>
        {(filter || rows.length >= MIN_ROWS_FOR_FILTER) && toolbar}
        {shown.length ? (
          <div class="scroll">
            <table aria-label={noun}>
              <thead>
                <tr>{headers}</tr>
              </thead>
              <tbody>
                {shown.map((row) => (
                  <tr key={rowKey?.(row)}>
                    {columns.map(({ title, style, value, render = value }) => (
                      <td key={title} class={style} data-title={title}>
                        {render(row)}
                      </td>
                    ))}
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        ) : (
          <div class="empty controls">
            <p>{loading ? "Loading…" : `No ${filter && "matching "}${noun}.`}</p>
            {!loading && !rows.length && firstStep}
          </div>
        )}
      </div>
    </>
  );
}

export function timeColumn<T>(title: string, timeOf: (row: T) => string | undefined): Column<T> {
  return {
    title,
    style: "number",
    value: (row) => -Date.parse(timeOf(row) ?? "") || 0,
    render: (row) => <Age time={timeOf(row)} />,
  };
}

export function stateColumn<T>(stateOf: (row: T) => State, title = "Status"): Column<T> {
  return { title, value: (row) => stateOf(row).label, render: (row) => <Badge {...stateOf(row)} /> };
}

function compareNames({ metadata: a }: KubeObject, { metadata: b }: KubeObject): number {
  if (a.namespace !== b.namespace) return (a.namespace ?? "") < (b.namespace ?? "") ? -1 : 1;
  return Number(a.name > b.name) - Number(a.name < b.name);
}

/** Adds the name with a link, the namespace and the age. */
export function ObjectTable<T extends KubeObject>({
  rows,
  columns,
  showNamespace = false,
  ...rest
}: TableProps<T> & { showNamespace?: boolean }): VNode {
  return (
    <Table<T>
      {...rest}
      rows={rows.toSorted(compareNames)}
      rowKey={({ apiVersion, kind, metadata }) =>
        `${apiVersion}/${kind}/${metadata.namespace}/${metadata.name}`
      }
      columns={[
        {
          title: "Name",
          style: "text",
          value: (row) => row.metadata.name,
          render: (row) => <ObjectLink to={referenceTo(row)} />,
        },
        showNamespace && {
          title: "Namespace",
          value: (row) => row.metadata.namespace,
          render: ({ metadata }) => <span title={metadata.namespace}>{metadata.namespace}</span>,
        },
        ...columns,
        timeColumn("Age", (row) => row.metadata.creationTimestamp),
      ]}
    />
  );
}
