// The lab's page. It has the switches, a workbench for single commands, and guided experiments.
import { offerExperiments } from "/lab/guide.js";
import { watchSwitches } from "/lab/switches.js";
import { watchWorkbench } from "/lab/workbench.js";

offerExperiments();
watchSwitches();
watchWorkbench();
