import type { VNode } from "preact";

/** The drawing is that of icon.svg. As an image, it would cost a request and a document of its own. */
export function Brand(): VNode {
  return (
    <span class="brand">
      <svg aria-hidden="true" viewBox="0 0 32 32">
        <rect width="32" height="32" rx="7" fill="#0b6a8f" />
        <path
          d="M7 9c0 8 4 12 9 13 5-1 9-5 9-13M16 12v14"
          fill="none"
          stroke="#fff"
          stroke-width="2.6"
          stroke-linecap="round"
        />
      </svg>
      Keelson
    </span>
  );
}
