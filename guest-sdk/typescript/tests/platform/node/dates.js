import { numbers } from "./attempt.js";

const DAYS = [
  "2024-01-15", "2024-1-5", "2024/01/15", "01/15/2024", "1/5/24", "15.01.2024", "Jan 15, 2024", "Monday, 15-Jan-24", "15 January 2024", "Jan 15th, 2024", "2024-01", "2024",
  "2024-00-10", "2024-01-00", "2024-02-30", "2/32/2024", "0000-00-00", "0001-01-01", "+012024-01-15", "-000000-01-01", "Order 12", "Q1 2024", "555-1234", "1705312800000", "",
];
const TIMES = ["", "T10:00", "t10:00:00.123456", "T24:00:00", "T10", " 10:00:00", " 10:00:00.5", ", 9:05 pm", " 12:00 AM", " 13:00 PM", " 25:00", " 10:61"];
const ZONES = ["", "Z", "+02", "+02:00", " -0230", " GMT+2", " UTC", " PST", " CET", " GMT+0100 (CET)"];

/** The test sets the zone of Node.js to UTC. */
export function datesOfTexts() {
  const next = numbers(4);
  const texts = DAYS.flatMap((day) => TIMES.flatMap((time) => ["", ZONES[next(10)], ZONES[next(10)]].map((zone) => day + time + zone)));
  return texts.map((text) => `${text}: ${Date.parse(text)}`);
}

export function dateClass() {
  class Day extends Date {}
  const date = new Date("2024-01-15 10:00");
  return [date, `${date}`, date.toTimeString(), date.constructor === Date, new Day("1/2/2024") instanceof Day, new Date(date), new Date(2024, 1), new Date("0000-00-00"), typeof Date()];
}
