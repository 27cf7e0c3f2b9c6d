/**
 * The overview's live diagram of the Raft datastore's members. It animates new writes, and can simulate the failure of
 * a voter.
 *
 * Voters form the quorum, standbys replicate without voting, and spares do neither. A witness is a member that serves
 * only as a tie-breaker.
 */
import { useState } from "preact/hooks";
import type { ClusterStatus, Member } from "#ops/diagnostics/datastore.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { texts } from "../texts.ts";
import { card, pill } from "../widgets.ts";
import { simulateFailure, diagramSize, memberPositions, vacantPositions } from "./member-diagram.ts";

const { button, circle, div, g, line, p, path, span, svg, text } = tags;
const maxNameLength = 14;

export function Members({ status }: { status: ClusterStatus }): View {
  const actual = status.highAvailability;
  const strings = texts.members;
  const [selected, setSelected] = useState("");
  const candidates = actual.external
    ? []
    : actual.members.filter(({ online, role }) => online && role === "voter");
  const failedName = candidates.find(({ name }) => name === selected)?.name;
  const simulated =
    failedName === undefined ? undefined : simulateFailure(failedName, actual.members, actual.leader);
  const { members, leader } = simulated ?? actual;
  const failures = actual.failuresToQuorumLoss;
  const caption = simulated
    ? strings.failover(failedName!, simulated)
    : actual.external
      ? strings.external(actual.external)
      : strings.facts(actual.term, actual.revision);
  return card(
    strings.title,
    pill(
      failures < 0 ? "bad" : failures === 0 ? "busy" : "good",
      strings.faultTolerance(failures, actual.members.length),
    ),
    renderDiagram(members, leader, simulated ? undefined : actual.revision),
    candidates.length > 0 &&
      div(
        { class: "suppose", role: "group", "aria-label": strings.simulate },
        span({}, strings.simulate),
        candidates.map(({ name }) =>
          button(
            {
              key: name,
              "aria-pressed": name === failedName,
              onClick: () => setSelected(name === failedName ? "" : name),
            },
            name,
          ),
        ),
      ),
    p({ class: "story", "aria-live": simulated ? "polite" : "off" }, caption),
  );
}

export function roleOf({ name, role, witness }: Member, leader: string): string {
  return texts.members.role(name === leader ? "leader" : role, witness);
}

/** Each new `revision` animates a pulse from the leader to the members that replicate. */
function renderDiagram(members: readonly Member[], leader: string, revision: number | undefined): View {
  const positions = memberPositions(members, leader);
  const shown = members.filter(({ name }) => positions.has(name));
  const leaderMember = shown.find(({ name }) => name === leader);
  const voters = shown.filter(({ role }) => role === "voter");
  const between = (from: Member, to: Member) => {
    const [start, end] = [positions.get(from.name)!, positions.get(to.name)!];
    return { x1: start.x, y1: start.y, x2: end.x, y2: end.y };
  };
  const link = (from: Member, to: Member, className: string) =>
    line({
      ...between(from, to),
      key: `${from.name} ${to.name}`,
      class: `link ${from.online && to.online ? className : "cut"}`,
    });
  const followers = shown.filter((each) => each !== leaderMember && each.role !== "spare");
  const label = members.map(
    (each) => `${each.name}: ${each.online ? roleOf(each, leader) : texts.members.offline}`,
  );
  return svg(
    {
      class: "members",
      viewBox: `0 0 ${diagramSize.width} ${diagramSize.height}`,
      role: "img",
      "aria-label": label.join(", "),
    },
    g(
      {},
      voters.flatMap((from, index) => voters.slice(index + 1).map((to) => link(from, to, "vote"))),
    ),
    g(
      {},
      leaderMember &&
        followers.filter(({ role }) => role !== "voter").map((to) => link(leaderMember, to, "copy")),
    ),
    g(
      { key: `pulse ${revision}` },
      leaderMember &&
        revision !== undefined &&
        followers
          .filter(({ online }) => online)
          .map((to) => line({ ...between(leaderMember, to), class: "pulse", pathLength: 100 })),
    ),
    g(
      { key: "vacant" },
      vacantPositions(members).map(({ x, y }) =>
        g(
          { class: "member vacant", transform: `translate(${x} ${y})` },
          circle({ class: "body", r: 23 }),
          path({ d: "M0-8v16M-8 0h16" }),
          text({ y: 46, class: "role" }, texts.members.vacant),
        ),
      ),
    ),
    g(
      { key: "members" },
      shown.map((member) => renderMember(member, leader, positions.get(member.name)!)),
    ),
    members.length > shown.length &&
      text(
        { x: 380, y: diagramSize.height - 2, class: "role" },
        texts.andMore(members.length - shown.length),
      ),
  );
}

function renderMember(member: Member, leader: string, { x, y }: { x: number; y: number }): View {
  const { name, online, role, witness, lagEntries } = member;
  const className = !online ? "dead" : name === leader ? "leader" : role;
  const databaseIcon =
    "M-9-6a9 3.5 0 1 0 18 0a9 3.5 0 1 0-18 0v12a9 3.5 0 0 0 18 0v-12M-9 0a9 3.5 0 0 0 18 0";
  const witnessIcon = "M-11 0q11-13 22 0q-11 13-22 0M-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0";
  const state = !online
    ? texts.members.offline
    : lagEntries > 100
      ? texts.members.behind(lagEntries)
      : roleOf(member, leader);
  return g(
    { key: name, class: `member ${className}`, style: { transform: `translate(${x}px, ${y}px)` } },
    circle({ class: "halo", r: 31 }),
    circle({ class: "body", r: 23 }),
    path({ d: !online ? "M-7-7l14 14M7-7l-14 14" : witness ? witnessIcon : databaseIcon }),
    text({ y: 46, class: "name" }, name.length > maxNameLength ? `…${name.slice(1 - maxNameLength)}` : name),
    text({ y: 61, class: "role" }, state),
  );
}
