/** The tasks that a benchmark client can run, either inside a member's process or over gRPC. */
import type { Client, WriteClient } from "./client.ts";
import { fill, load } from "./load.ts";
import { steadyWrites } from "./steady-writes.ts";
import { observe, paceWrites } from "./watch-lag.ts";

const tasks = {
  fill,
  load,
  paceWrites,
  observe,
  steadyWrites,
  listKeys: (client: WriteClient, prefix: string) => client.listKeys(prefix),
};

type Tasks = typeof tasks;
export type TaskName = keyof Tasks;
export type TaskArgument<Name extends TaskName> = Parameters<Tasks[Name]>[1];
export type TaskResult<Name extends TaskName> = Awaited<ReturnType<Tasks[Name]>>;

/** Runs a task on a client, in whichever process the client lives. */
export type Driver<Names extends TaskName = TaskName> = <Name extends Names>(
  name: Name,
  argument: TaskArgument<Name>,
) => Promise<TaskResult<Name>>;

/** Runs only the tasks that need no more than a `WriteClient`. */
export type WriteDriver = Driver<"steadyWrites" | "listKeys">;

export function writeDriverOf(client: WriteClient): WriteDriver {
  return driverOf(client as Client);
}

export function driverOf(client: Client): Driver {
  return (name, argument) => runTask(client, name, argument);
}

export async function runTask<Name extends TaskName>(
  client: Client,
  name: Name,
  argument: TaskArgument<Name>,
): Promise<TaskResult<Name>> {
  const task = tasks[name] as (client: Client, argument: TaskArgument<Name>) => Promise<TaskResult<Name>>;
  return task(client, argument);
}
