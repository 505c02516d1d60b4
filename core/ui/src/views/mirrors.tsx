// The mirrors of a node's data disks, and their members.
import type { VNode } from "preact";
import { ConfirmCode, lossOf, type OnMachine, useDiskChoice } from "../actions/disks";
import { CONFIGURE, type DataDisk, type Member, selectorOf, updateEntry } from "../api/disks";
import { Section, StateText } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { stateColumn, Table } from "../components/table";
import type { State } from "../model/state";

type OnDisk = OnMachine & { disk: DataDisk };

function stateOf(label: string): State {
  if (/^(Synchronized|Checking|Current)$/.test(label)) return { label, severity: "ok" };
  return { label, severity: /^(Pending|Rebuilding)$/.test(label) ? "warning" : "error" };
}

function ChooseMember({ machine, disk, member, verb }: OnDisk & { member: string; verb: string }): VNode {
  const [chosen, field] = useDiskChoice(machine, "New disk");
  const members = { [member]: chosen && selectorOf(machine, chosen) };
  return (
    <Confirm
      verb={verb}
      disabled={!chosen}
      run={() => updateEntry(machine, "data_disks", disk.name, members)}
    >
      <p>The volumes are copied to the new disk, which must be at least as large.</p>
      {field}
    </Confirm>
  );
}

export function MirrorAction({ machine, disk }: OnDisk): VNode | null {
  const members = disk.mirror?.members ?? [];
  return machine.status?.appliance &&
    disk.phase === "Ready" &&
    !members.some(({ key }) => key === "mirror") ? (
    <Action label="Add a mirror" needs={CONFIGURE} title={`Add a mirror to ${disk.name}`}>
      <ChooseMember machine={machine} disk={disk} member="mirror" verb="Add" />
    </Action>
  ) : null;
}

function MemberActions({ machine, disk, member }: OnDisk & { member: Member }): VNode {
  const { key, device, wipeCode, useCode } = member;
  const { name, mirror } = disk;
  // The node unmounts a mirror if neither key selects a current half.
  const isSpare = mirror?.members?.some(
    (other) => other !== member && other.key && other.state === "Current",
  );
  return (
    <>
      {useCode && (
        <Action label="Use this half" needs={CONFIGURE} title={`Continue ${name} from ${device}?`}>
          <ConfirmCode machine={machine} name={name} verb="Use this half" members={{ use_half: useCode }}>
            The volumes will lack what was written only to the other half. This disk's copies of replicated
            volumes are given up.
          </ConfirmCode>
        </Action>
      )}{" "}
      {wipeCode && (
        <Action
          label="Erase and rebuild"
          needs={CONFIGURE}
          title={`Erase ${device}, and copy ${name} to it?`}
        >
          <ConfirmCode machine={machine} name={name} verb="Erase" members={{ mirror_wipe: wipeCode }}>
            {lossOf(machine, device)}
          </ConfirmCode>
        </Action>
      )}{" "}
      {key && (isSpare || (key === "mirror" && mirror?.state === "Pending")) && (
        <Action
          label="Replace"
          needs={CONFIGURE}
          title={`Replace ${device ?? "the missing disk"} of ${name}`}
        >
          <ChooseMember machine={machine} disk={disk} member={key} verb="Replace" />
        </Action>
      )}
    </>
  );
}

export function Mirrors({ machine }: OnMachine): VNode {
  return (
    <>
      {machine.status?.dataDisks?.map((disk) => {
        if (!disk.mirror) return null;
        const { state, message, progressPercent = 0, members = [] } = disk.mirror;
        return (
          <Section key={disk.name} title={`Mirror of ${disk.name}`}>
            <p role="status">
              <StateText {...stateOf(state)} detail={message} />{" "}
              {/^(Rebuilding|Checking)$/.test(state) && (
                <>
                  <progress max={100} value={progressPercent} /> {progressPercent}%
                </>
              )}
            </p>
            <Table<Member>
              noun={`members of ${disk.name}`}
              rows={members}
              rowKey={({ key, device }) => key ?? device ?? ""}
              columns={[
                { title: "Device", value: ({ device }) => device ?? "None" },
                stateColumn((member) => stateOf(member.state)),
                { title: "Serial number", value: ({ serial }) => serial },
                { title: "Message", style: "text", value: (member) => member.message },
                {
                  title: "Actions",
                  style: "number",
                  value: () => undefined,
                  render: (member) => <MemberActions machine={machine} disk={disk} member={member} />,
                },
              ]}
            />
          </Section>
        );
      })}
    </>
  );
}
