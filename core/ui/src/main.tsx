import "@xterm/xterm/css/xterm.css";
import "uplot/dist/uPlot.min.css";
import { render } from "preact";

await Promise.all([import("@xterm/addon-fit"), import("@xterm/xterm"), import("diff"), import("uplot")]);
render(<h1>Keelson</h1>, document.body);
